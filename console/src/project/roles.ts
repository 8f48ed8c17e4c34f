/** The built-in roles, and those of a contract. */
import type { GrantedRole } from 'sharelite/projects';
import type { ProjectInfo } from '../app/api';
import { t } from '../app/text';

const TRANSLATED = ['reader', 'editor', 'owner', 'custom'] as const;

export function roleLabel(role: GrantedRole['role']): string {
  if (typeof role !== 'string') return t('custom');
  const known = TRANSLATED.find((name) => name === role);
  return known ? t(known) : role;
}

/** Whether the user's role hides a part of the project. The server then withholds even its version. */
export const isPartlyHidden = ({ version, problem }: ProjectInfo): boolean => version === null && problem === null;
