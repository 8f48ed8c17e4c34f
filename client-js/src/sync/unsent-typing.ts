/** Groups unanswered keystrokes by their text, so that its readable form is kept and listed only once (SPEC Z1). */
import type { MutationId, TypedText } from '../api.js';

/** What a mutation with typing carries besides its updates. None of it is sent. */
export interface Typing {
  typed?: TypedText[] | undefined;
  /** Only for a keystroke: the id of its `TypingSeries`. */
  series?: string | undefined;
}

interface Keystroke extends Typing {
  id: MutationId;
  order: number;
  body: string;
}

/** The keystrokes in one text, each of which has seen those before it. */
export interface TypingSeries {
  /** Only this one keeps its `typed`. */
  latest: Keystroke;
  /** By mutation id. */
  unanswered: Map<string, Keystroke>;
}

export class UnsentTyping {
  readonly series = new Map<string, TypingSeries>();

  add(push: Keystroke): void {
    if (push.series === undefined) return;
    const series = this.series.get(push.series) ?? { latest: push, unanswered: new Map() };
    this.series.set(push.series, series);
    series.unanswered.set(String(push.id), push);
    if (push === series.latest || push.typed === undefined) return;
    const isLatest = push.order >= series.latest.order || series.latest.typed === undefined;
    (isLatest ? series.latest : push).typed = undefined;
    if (isLatest) series.latest = push;
  }

  remove({ id, series = '' }: Keystroke): void {
    const unanswered = this.series.get(series)?.unanswered;
    if (unanswered?.delete(String(id)) && unanswered.size === 0) this.series.delete(series);
  }

  /** The series that an edit continues. `updates`: the ids of those that its text contains. */
  continuedBy(updates: ReadonlySet<string>, contract: string): string | undefined {
    for (const [id, { latest }] of this.series)
      if (latest.typed?.some((text) => updates.has(text.update) && text.contract === contract)) return id;
    return undefined;
  }
}
