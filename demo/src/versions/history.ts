/** Reads the history from the server, and shows its versions in the store. */
import { useEffect, useState } from 'react';
import { createHistory, showPastVersion, type History } from 'sharelite';
import { t } from '../language';
import { platform } from '../network';
import { clientOptions } from '../signIn';
import type { Editor } from '../site/editor';

export const historyOf = ({ store }: Editor): History =>
  createHistory({ ...clientOptions, project: store.project }, platform);

/** Commits that one user made without a long pause: those after `before`, up to `version`. */
export interface Period {
  before: number;
  version: number;
  at: number;
  by: string;
  name: string | undefined;
  /** For a restore or a merge. */
  note: string | undefined;
}

const PAUSE_MS = 60_000;

/** Newest first. A named version ends a period. The first commit, a restore or a merge is one of its own. */
export async function readTimeline(editor: Editor, limit: number): Promise<{ periods: Period[]; hasMore: boolean }> {
  const history = historyOf(editor);
  const [{ items, next }, named] = await Promise.all([history.commits({ limit }), history.namedVersions()]);
  const periods: Period[] = [];
  for (const { version, at, kind, restored, byName, by: user } of items) {
    const name = named.find((each) => each.version === version)?.name;
    const merged = kind === 'merge' ? t('Merged') : undefined;
    const note = restored === undefined ? merged : t('Restored version {version}', { version: restored });
    const by = byName ?? user;
    const last = periods.at(-1);
    if (last?.by === by && last.at - at < PAUSE_MS && !(name || note || last.note || version === 1))
      last.before = version - 1;
    else periods.push({ before: version - 1, version, at, by, name, note });
  }
  return { periods, hasMore: next !== undefined };
}

let requests = 0;

/** undefined returns to the present. Of overlapping calls, the last one counts. */
export async function showVersion(editor: Editor, version: number | undefined): Promise<void> {
  const request = ++requests;
  const { pastVersion } = editor.editing;
  const next = version === undefined ? undefined : await showPastVersion(editor.store, historyOf(editor), version);
  if (request !== requests) return next?.stop();
  pastVersion.get()?.stop();
  pastVersion.set(next);
}

/** The result of a request, which is repeated when one of its inputs changes. The old value stays meanwhile. */
export function useAnswer<T>(request: () => Promise<T>, inputs: unknown[]): { value?: T; error?: unknown } {
  const [answer, setAnswer] = useState({});
  useEffect(() => {
    let isCurrent = true;
    request().then(
      (value) => isCurrent && setAnswer({ value }),
      (error) => isCurrent && setAnswer({ error }),
    );
    return () => {
      isCurrent = false;
    };
    // biome-ignore lint/correctness/useExhaustiveDependencies: the caller lists them.
  }, inputs);
  return answer;
}
