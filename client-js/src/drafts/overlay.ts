/** Shows changes from elsewhere, such as another user's draft or a past version, on top of the store's rows. */
import type { Change, DraftId } from '../core/core-types.js';
import { toUnapplied } from '../core/core-draft.js';
import type { Drafts } from './drafts.js';

/** The overlay of the past version that a store shows. Shared texts show it too, unlike other overlays. */
export const pastOverlays = new WeakMap<Drafts, DraftId | undefined>();

/**
 * Replaces the overlay `id` with these changes in one step; without changes, removes it. Overlays are not drafts of
 * this user: they are neither stored nor sent.
 */
export function overlay({ host }: Drafts, id: DraftId | undefined, changes: readonly Change[]): DraftId | undefined {
  host.writing.mustNotBeWriting();
  const { core } = host.loaded;
  let overlayId: DraftId | undefined;
  if (id === undefined && changes.length === 0) return undefined;
  host.step(() => {
    if (changes.length === 0) return core.cancelDraft(id!);
    const restored = core.restoreDraft(
      changes.map((change) => toUnapplied(change, true)),
      id,
    );
    overlayId = restored.id;
    return restored.rebased;
  }, 'remote');
  return overlayId;
}
