/**
 * React hooks for bound fields. Each field renders again only when its own value, conflict, errors or editors change.
 *
 *     function Property({ path }) {
 *       const [{ value, node, conflict }, field] = useField(path);
 *       const change = (event) => field.set(event.target.value);
 *       return <input value={value} title={node?.title} onFocus={field.focus} onChange={change} />;
 *     }
 */
'use client';

import { useMemo, useSyncExternalStore } from 'react';
import { useContract, useOpenDraft, useStore } from '../react/index.js';
import type { PathOf, Registered } from '../api.js';
import type { Entered } from '../typed.js';
import { bindField, nodeAt, type Field, type FieldOptions, type FieldState } from './bind-field.js';
import type { FieldNode } from './fields.js';

/**
 * The state of a field, and the field itself. It writes into the draft of the nearest `DraftProvider`, or directly into
 * the store if there is none.
 */
export function useField<T = never, K extends string = string>(
  path: PathOf<Registered, K>,
  { presence, write, language }: Omit<FieldOptions, 'draft'> = {},
): [state: FieldState<Entered<T, Registered, K>>, field: Field<Entered<T, Registered, K>>] {
  const store = useStore();
  const { draft } = useOpenDraft();
  const field = useMemo(
    () => bindField(store, path, { draft, language, ...(presence && { presence }), ...(write && { write }) }),
    [store, path, draft, presence, write, language],
  );
  return [useSyncExternalStore(field.follow, field.get, field.get), field] as never;
}

/**
 * The contract's fields at a path, or undefined if it has no such place. Changes after an upgrade of the contract.
 * `language`: as in `fieldsAt`.
 */
export function useFieldsAt<K extends string>(path: PathOf<Registered, K>, language?: string): FieldNode | undefined {
  const store = useStore();
  const contract = useContract();
  // biome-ignore lint/correctness/useExhaustiveDependencies: `nodeAt` reads the store's current contract.
  return useMemo(() => nodeAt(store, path, language), [store, contract, path, language]);
}
