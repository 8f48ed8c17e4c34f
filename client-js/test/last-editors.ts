import type { Store } from '../src/index.js';
import { changedPaths, pluginHost } from '../src/plugin.js';

/** By path, the user who has last changed it since this call. */
export function lastEditors(store: Store): ReadonlyMap<string, string | undefined> {
  const host = pluginHost(store);
  const editors = new Map<string, string | undefined>();
  host.onCommits((commits) => {
    for (const commit of commits) {
      for (const path of changedPaths(host.model, commit.changes)) editors.set(path, commit.by);
    }
  });
  return editors;
}
