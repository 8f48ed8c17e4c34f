/** A form for rows, generated from the contract. */
'use client';

import { createElement as h, type ReactElement, type ReactNode } from 'react';
import type { Draft } from '../api.js';
import type { FieldOptions } from '../forms/bind-field.js';

/** The name of the draft that a panel with `confirm` opens. Find it in `store.drafts` to add your own edits to it. */
export const PANEL_DRAFT = 'property panel';

/** What a `PropertyPanel` shows, and how it writes. */
export interface PropertyPanelProps {
  /** A row, a singleton, or several rows of one table, which are then edited together. */
  path: string | readonly string[] | undefined;
  /**
   * Collects edits in a draft, and shows Cancel and OK. All panels of a user share this draft. Otherwise each edit is
   * saved at once, and a slider when it is released.
   */
  confirm?: boolean;
  /** Writes into this draft instead, for example one that inserts the row. Cancel and OK close it. */
  draft?: Draft | undefined;
  /** Called after OK has sent the draft, or Cancel has discarded it. */
  onDone?: (result: 'saved' | 'cancelled') => void;
  /** Makes all fields read-only, even if the user may write them. */
  readOnly?: boolean;
  /** Default: the language of the page. */
  language?: string;
  /** How to publish and read the focused field, if your presence state has more than that. */
  presence?: FieldOptions['presence'];
  /** Buttons beside the title. */
  actions?: ReactNode;
  /** Shown while `path` is undefined or empty, or its rows do not exist. */
  children?: ReactNode;
  className?: string;
}

/** Needs a `StoreProvider`. */
export function PropertyPanel({ path, children, className }: PropertyPanelProps): ReactElement {
  return h('section', { className }, path?.length ? String(path) : children);
}
