/**
 * Typing in a form that users can read (SPEC Z1). A Yjs update means nothing without its text, which may be gone when
 * the server answers. So mutations and drafts carry the text as its author saw it.
 */
import type { TypedText } from '../api.js';
import { row } from '../capture/wire.js';
import type { Operation } from '../core/core-types.js';
import { idOf } from '../core/net-changes.js';
import type { LoadedProject } from './loaded.js';

/** The texts whose last update is among these changes; undefined if there are none. */
export function typedIn(
  changes: readonly (readonly [string, string, readonly unknown[], ...unknown[]])[],
  typed: readonly TypedText[] = [],
): TypedText[] | undefined {
  if (typed.length === 0) return undefined;
  const ids = new Set(changes.map(([, , key]) => key.at(-1)));
  const found = typed.filter(({ update }) => ids.has(update));
  return found.length === 0 ? undefined : found;
}

/** Replaces the updates of these texts by writes of their properties. `operations` have the present names. */
export function withWholeTexts(
  loaded: LoadedProject,
  operations: readonly Operation[],
  typed: readonly TypedText[] = [],
  isChosen: (write: Operation, update: Operation) => boolean = () => true,
): Operation[] {
  const textOf = ([op, table, key]: Operation): string => op + idOf([op, table, key.slice(0, -1)]);
  const writes = new Map<string, Operation>();
  for (const { update, contract, table, column, value } of typed) {
    const last = operations.find(([op, , key]) => op === 'i' && key.at(-1) === update);
    if (last === undefined) continue;
    const write = loaded.present(contract)<Operation>(['u', table, last[2].slice(0, -1), row([[column, value]])]);
    if (isChosen(write, last)) writes.set(textOf(last), write);
  }
  return [...operations.filter((operation) => !writes.has(textOf(operation))), ...writes.values()];
}
