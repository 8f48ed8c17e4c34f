/** The props of the property panel and of custom inputs. */
import type { ComponentType, ReactNode } from 'react';
import type { Draft, Tree } from '../api.js';
import type { FieldOptions } from '../forms/bind-field.js';
import type { FieldNode } from '../forms/fields.js';
import type { OnDemandStore } from '../on-demand/on-demand-store.js';
import type { PanelTexts } from './panel-texts.js';

/** What a `PropertyPanel` shows, and how it writes. */
export interface PropertyPanelProps {
  /**
   * A row, a singleton, an object in one of them, or several rows of one table, which are then edited together. The
   * path of a list shows a form for a new row, which OK inserts.
   */
  path: string | readonly string[] | undefined;
  /**
   * Collects edits in a draft, and shows Cancel and OK. All panels of a user share this draft. Otherwise each edit is
   * saved at once: a slider when it is released, and typed text on Enter or when the focus leaves.
   */
  confirm?: boolean;
  /** Writes into this draft instead, for example one that inserts the row. Cancel and OK close it. */
  draft?: Draft | undefined;
  /** Called after OK has sent the draft, or Cancel has discarded it. `inserted`: the path of a new row. */
  onDone?: (result: 'saved' | 'cancelled', inserted?: string) => void;
  /** Called when the upload of a file begins. Without `device`, keep the store open until the promise settles. */
  onUpload?: (uploaded: Promise<void>) => void;
  /** Makes all fields read-only, even if the user may write them. */
  readOnly?: boolean;
  /** Default: the language of the page. */
  language?: string;
  /** Replaces texts of the panel, to reword them or for a language other than English and Chinese. */
  texts?: Partial<PanelTexts>;
  /** Your own inputs, by the name of a property (`annotation.icon.shape`), or by its `x-component` or `format`. */
  inputs?: Readonly<Record<string, ComponentType<PropertyInputProps>>>;
  /** The names of properties, objects and lists to leave out, such as `annotation.icon.glow`. */
  hide?: readonly string[];
  /** false: no title and no `actions`. */
  header?: boolean;
  /** Whether groups are open at first. By default all are in a short form, and only the first in a long one. */
  expanded?: boolean;
  /** How to publish and read the focused field, if your presence state has more than that. */
  presence?: FieldOptions['presence'];
  /** If the store belongs to an `OnDemandStore`: the panel then loads the rows that it needs, and searches on the server. */
  onDemand?: OnDemandStore | undefined;
  /** Buttons beside the title. */
  actions?: ReactNode;
  /** Shown below the last field. */
  after?: ReactNode;
  /** Shown while `path` is undefined or empty, or its rows do not exist. */
  children?: ReactNode;
  className?: string;
  /** For the style sheet, if the Content Security Policy of your page requires one. */
  nonce?: string;
}

/** What a custom input gets. The panel shows its title, reset button and messages. */
export interface PropertyInputProps {
  /** The path of the property in the first row. */
  path: string;
  node: FieldNode;
  /** undefined if there is none, or if `mixed`. */
  value: Tree | undefined;
  /** Whether the selected rows have different values. */
  mixed: boolean;
  readOnly: boolean;
  /** Writes the value to all selected rows, and ends a preview. null resets the property. */
  onChange: (value: Tree) => void;
  /** Shows a value during a drag. All previews and the `onChange` after them are one edit; Escape discards them. */
  onPreview: (value: Tree) => void;
  /** The accessible name, and the ids of the messages. Spread them on the element that takes the focus. */
  attributes: { id: string; 'aria-label': string; 'aria-invalid': boolean; 'aria-describedby': string };
}
