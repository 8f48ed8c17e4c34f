/** The user's workspaces, and what the user may do in them. */
import type { Role } from 'sharelite';
import { usePolledPages, useUser, type User } from '../app/api';
import { t } from '../app/text';

export const DEFAULT_WORKSPACE = 'default';
export const WORKSPACE_PATTERN = '[a-z0-9_\\-]{1,64}';

export function roleIn(user: User | undefined, workspace: string): Role | undefined {
  if (user?.admin) return 'owner';
  const claim = Object.entries(user?.workspaces ?? {}).find(([name]) => name === workspace)?.[1];
  if (typeof claim !== 'object') return claim;
  return typeof claim.role === 'string' ? claim.role : 'custom';
}

export const canCreateIn = (user: User | undefined, workspace: string): boolean =>
  ['member', 'editor', 'owner'].includes(roleIn(user, workspace) ?? '');

/** The workspaces in the user's token, or all for an admin. `isSimple`: there is none besides the default one. */
export function useWorkspaces() {
  const { pages, error, missing, loadMore } = usePolledPages<{ workspaces: { name: string }[] }>('v1/workspaces');
  const names = pages?.flatMap(({ workspaces }) => workspaces.map(({ name }) => name)) ?? [];
  return {
    names,
    error,
    missing,
    loadMore,
    isLoading: !pages && !error,
    isSimple: names.every((name) => name === DEFAULT_WORKSPACE),
  };
}

/** The name of a personal workspace is a hash, so it is shown under a label. */
export function useWorkspaceLabel(): (name: string) => string {
  const personal = useUser().data?.personal_workspace;
  return (name) => (name === personal ? t('Personal') : name);
}
