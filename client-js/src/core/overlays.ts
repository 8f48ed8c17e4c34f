/** Decides what an overlay shows, depending on the other layers. */
import { CoreDraft, toUnapplied } from './core-draft.js';
import type { Change, Overlay } from './core-types.js';
import { pick } from './net-changes.js';

/** The overlay as a draft that is still to be applied. `drafts`: all of them, including overlays. */
export function overlayToApply(id: number, overlay: Overlay, drafts: readonly CoreDraft[]): CoreDraft {
  const draft = new CoreDraft(id, overlay);
  draft.unapplied = visibleChanges(overlay, drafts).map((change) => toUnapplied(change, true));
  return draft;
}

function visibleChanges({ kind, changes }: Overlay, drafts: readonly CoreDraft[]): readonly Change[] {
  if (kind === 'past') return changes;
  if (drafts.some(({ overlay }) => overlay?.kind === 'past')) return [];
  const own = drafts.filter(({ overlay }) => overlay === undefined);
  return changes.flatMap((change): Change[] => {
    const drafted = own.map(({ net }) => net.intent(change)).filter((intent) => intent !== undefined);
    if (drafted.length === 0) return [change];
    if (change[0] !== 'u' || drafted.some(([op]) => op !== 'u')) return [];
    const columns = Object.keys(change[3]).filter((column) => !drafted.some((intent) => column in intent[3]!));
    return [['u', change[1], change[2], pick(change[3], columns), change[4]]];
  });
}
