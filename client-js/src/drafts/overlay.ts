/** Shows changes from elsewhere, such as another user's draft or a past version, on top of the store's rows. */
import type { DraftId, Overlay } from '../core/core-types.js';
import type { Drafts } from './drafts.js';

/** Returns a function that replaces the overlay in one step, or removes it. Overlays are neither stored nor sent. */
export function createOverlay({ host }: Drafts): (overlay: Overlay | undefined) => void {
  let id: DraftId | undefined;
  return (overlay) => {
    if (host.closed || (id === undefined && overlay === undefined)) return;
    host.writing.mustNotBeWriting();
    host.step(() => {
      const shown = host.loaded.core.setOverlay(overlay, id);
      id = shown.id;
      return shown;
    }, 'remote');
  };
}
