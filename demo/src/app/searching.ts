/** Full-text search on the server. In addition to a local search for names, it ignores accents and finds notes. */
import { useEffect, useMemo, useState } from 'react';
import { createSearch } from 'sharelite';
import { clientOptions } from '../signIn';
import { useApp } from './context';

const DEBOUNCE_MS = 120;
const MAX_RESULTS = 40;
const NONE = '[]';

/** Ids of annotations as a JSON list, for use in a statement. Empty while the user types and in the read-only view. */
export function useSearchIds(text: string): string {
  const { store, viewer } = useApp();
  const search = useMemo(() => (viewer ? undefined : createSearch(clientOptions(store.project))), [store, viewer]);
  const [ids, setIds] = useState(NONE);
  useEffect(() => {
    let isCurrent = true;
    setIds(NONE);
    const run = (): void =>
      void search!(text, { table: 'annotation', limit: MAX_RESULTS }).then(
        ({ rows }) => {
          if (isCurrent) setIds(JSON.stringify(rows.map(({ key }) => key[0])));
        },
        () => undefined,
      ); // offline: the local search still finds names
    const timer = search && text.trim() ? setTimeout(run, DEBOUNCE_MS) : undefined;
    return () => {
      isCurrent = false;
      clearTimeout(timer);
    };
  }, [search, text]);
  return ids;
}
