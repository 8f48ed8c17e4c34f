/** A file field that is bound to a property. */
'use client';

import { createElement as h, useState, type ReactElement } from 'react';
import { AssetPicker, type AssetPickerProps } from './asset-picker.js';
import { useField } from './field-hooks.js';

/** Other attributes, such as `className`, go to the outer element. */
export interface AssetFieldProps extends Omit<AssetPickerProps, 'value' | 'onChange' | 'pattern' | 'required'> {
  /** A property with `"format": "asset"`, such as `layer/l1/model`. */
  path: string;
}

/**
 * An `AssetPicker` with the title, pattern and rights of a property. It writes into the draft of the nearest
 * `DraftProvider`, or directly into the store if there is none.
 */
export function AssetField({ path, readOnly, ...props }: AssetFieldProps): ReactElement {
  const [state, field] = useField<string>(path as never);
  // A file that is still being read must not reach another row, or the store after its draft was cancelled.
  const [bound, setBound] = useState({ field, key: 0 });
  if (bound.field !== field) setBound({ field, key: bound.key + 1 });
  return h(AssetPicker, {
    key: bound.key,
    'aria-label': state.node?.title,
    onFocus: field.focus,
    onBlur: field.blur,
    ...props,
    value: state.value,
    onChange: (value) => field.set(value),
    pattern: state.node?.pattern,
    required: state.node?.required,
    readOnly: readOnly || state.readOnly,
    error: state.errors[0],
  });
}
