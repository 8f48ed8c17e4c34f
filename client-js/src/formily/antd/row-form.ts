/** A form for a row, for as long as a component is mounted. */
'use client';

import type { Form } from '@formily/core';
import { useLayoutEffect, useMemo, useRef, useState, useSyncExternalStore } from 'react';
import type { Rejection, Store } from '../../api.js';
import { pathSource } from '../../bindings/source.js';
import { defined } from '../../defined.js';
import { StoreError, attempt } from '../../errors.js';
import { fieldsAt } from '../../forms/fields.js';
import { useContract, useStore } from '../../react/index.js';
import { bindForm, type BoundForm, type FormOptions } from '../bind-form.js';
import { formilySchema, type FormilySchema, type SchemaOptions } from '../formily-schema.js';
import { pageLanguage } from '../../bindings/typed-text.js';
import { textsOf } from '../language.js';

/** Options of `useRowForm`. `component` is called only when the row, the contract or the language changes. */
export interface RowFormOptions extends FormOptions, Pick<SchemaOptions, 'component'> {}

/** What you need to render the form of a row (`useRowForm`). */
export interface RowForm {
  form: Form;
  /** In the language of the page. It follows upgrades of the contract. */
  schema: FormilySchema;
  /**
   * Runs your validators and sends the changes; use it as `onSubmit` of a `<form>`. Resolves to false if they are
   * invalid. It does not wait for the server.
   */
  save(event?: { preventDefault(): void }): Promise<boolean>;
  /** Discards all changes. */
  cancel(): void;
  /** Why the last `save` failed, here or on the server, in the language of the page. */
  error: string | undefined;
}

/** Binds a form to a row of the nearest `StoreProvider`. undefined in the first render, and while there is no such row. */
export function useRowForm(path: string, options: RowFormOptions = {}): RowForm | undefined {
  const { draft, name, form, component } = options;
  const store = useStore();
  const { document } = useContract();
  const language = pageLanguage();
  const row = useMemo(() => pathSource(store, path), [store, path]);
  const exists = useSyncExternalStore(
    row.follow,
    () => row.get() !== undefined,
    () => false,
  );
  const binding = useRef<BoundForm>(undefined);
  const [shown, setShown] = useState<{ bound: BoundForm; schema: FormilySchema }>();
  const [failure, setFailure] = useState<{ bound: BoundForm; reason: Rejection }>();

  useLayoutEffect(() => {
    const bound = exists ? bindForm(store, path, defined({ draft, name, form })) : undefined;
    binding.current = bound;
    return () => bound?.close();
  }, [store, path, exists, draft, name, form]);

  // biome-ignore lint/correctness/useExhaustiveDependencies: follows the binding above; `component` is often a new function.
  useLayoutEffect(() => {
    const bound = binding.current;
    const schema = bound && attempt(() => formilySchema(document, path, defined({ language, component })));
    // A field reads its schema only when it is created. The values and the draft stay.
    bound?.form.clearFormGraph('*', false);
    setShown(bound && schema && { bound, schema });
  }, [store, path, exists, draft, name, form, document, language]);

  if (shown === undefined) return undefined;
  const { bound, schema } = shown;
  return {
    form: bound.form,
    schema,
    error: failure?.bound === bound ? describe(store, failure.reason) : undefined,
    async save(event) {
      event?.preventDefault();
      setFailure(undefined);
      // `save` throws the errors that the validators leave at their fields.
      await Promise.allSettled([bound.form.validate()]);
      try {
        void bound.save()?.confirmed.then((outcome) => {
          if (outcome.kind === 'rejected') setFailure({ bound, reason: outcome.rejection });
        });
        return true;
      } catch (reason) {
        if (!(reason instanceof StoreError)) throw reason;
        setFailure({ bound, reason });
        return false;
      }
    },
    cancel() {
      setFailure(undefined);
      bound.cancel();
    },
  };
}

/** Names the property, because its field may be out of sight. */
function describe(store: Store, { code, message, errors: [first] }: Rejection): string {
  const texts = textsOf();
  const text = texts.error({ code, message: first?.message ?? message });
  const path = first?.path;
  const node = path === undefined ? undefined : attempt(() => fieldsAt(store.contract.document, path, pageLanguage()));
  return node === undefined ? text : texts.at(node.title, text);
}
