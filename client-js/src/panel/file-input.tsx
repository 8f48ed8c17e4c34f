/** The input for a property with `"format": "asset"`. */
'use client';

import type { ReactElement } from 'react';
import { createAssets, parseAssetRef } from '../assets/index.js';
import { attempt } from '../errors.js';
import { AssetPicker } from '../forms/asset-picker.js';
import { usePanel } from './panel-context.js';
import { setValue } from './rows.js';
import type { InputProps } from './use-gesture.js';

export default function FileInput({ rows, property, state, attributes }: InputProps): ReactElement {
  const { session, texts, language } = usePanel();
  const value = typeof state.value === 'string' ? state.value : undefined;
  const hint = (
    <span className="sl-hint">{state.mixed ? texts.mixed : (parseAssetRef(value ?? '')?.path ?? texts.none)}</span>
  );
  // An application's own implementation of `Store` has no assets.
  if ((state.readOnly && !value) || !attempt(() => createAssets(session.store), true)) return hint;
  return (
    <>
      {state.mixed && hint}
      <AssetPicker
        {...attributes}
        aria-invalid={undefined}
        className="sl-file"
        value={value}
        onChange={(next) => setValue(rows, property, () => next)}
        onUpload={(uploaded) => session.onUpload?.(uploaded)}
        pattern={property.node.pattern}
        required={property.node.required}
        readOnly={state.readOnly}
        language={language.startsWith('zh') ? 'zh' : 'en'}
      />
    </>
  );
}
