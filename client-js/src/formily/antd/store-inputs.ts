/** Inputs that need the store: references, files and shared texts. */
'use client';

import { observer } from '@formily/react';
import { Select, theme } from 'antd';
import { createElement as h, useEffect, useMemo, useRef, useState, type ReactElement } from 'react';
import { attempt } from '../../errors.js';
import { AssetPicker as BaseAssetPicker, type AssetPickerProps } from '../../forms/asset-picker.js';
import { fieldsAt, rowLabel } from '../../forms/fields.js';
import { keySegment } from '../../paths/key.js';
import { useContract, useRow, useStore } from '../../react/index.js';
import { bindTextarea } from '../../text/index.js';
import { foldText, pageLanguage } from '../../bindings/typed-text.js';
import { childOf } from '../places.js';
import { useFieldData } from './decorators.js';
import type { FormilyInputProps } from './inputs.js';

type RowKey = string | number;

/** Chooses a row of a table by its label. */
export function ReferenceSelect({
  table,
  value,
  onChange,
  readOnly,
  ...props
}: FormilyInputProps<RowKey> & { table: string }): ReactElement {
  const store = useStore();
  const { document } = useContract();
  const language = pageLanguage();
  const list = useMemo(() => attempt(() => fieldsAt(document, table, language)), [document, table, language]);
  const chosen = useRow(`${table}/${keySegment([value ?? 0])}`);
  // The table may be large, so it is read only when the list opens.
  const [options, setOptions] = useState<{ value: RowKey; label: string }[]>([]);
  const labelOf = (row: unknown, key: unknown): string => (list && rowLabel(list, row)) ?? String(key);
  function readOptions(): void {
    const rows = (store.get(table) ?? []) as unknown[];
    const keyOf = (row: unknown): RowKey => childOf(row, list?.key?.[0] ?? 'id') as RowKey;
    setOptions(rows.map((row) => ({ value: keyOf(row), label: labelOf(row, keyOf(row)) })));
  }
  return h(Select<RowKey | null>, {
    ...props,
    value: value ?? null,
    options,
    disabled: props.disabled || readOnly,
    showSearch: true,
    filterOption: (search, option) => foldText(String(option?.label)).includes(foldText(search)),
    labelRender: () => labelOf(chosen, value),
    onOpenChange: (isOpen) => isOpen && readOptions(),
    onChange: (key) => onChange(key ?? null),
  });
}

/** The file field, in the colours of the theme. */
export const AssetPicker = observer((props: AssetPickerProps) => {
  const { path, draft } = useFieldData();
  const { token } = theme.useToken();
  // A file that is still being read must not reach another row, or the draft that follows a cancelled one.
  const [bound, setBound] = useState({ path, draft, key: 0 });
  if (bound.path !== path || bound.draft !== draft) setBound({ path, draft, key: bound.key + 1 });
  const style = {
    '--sharelite-accent': token.colorPrimary,
    '--sharelite-bad': token.colorError,
    '--sharelite-line': token.colorBorder,
    '--sharelite-radius': `${token.borderRadius}px`,
    color: token.colorText,
    lineHeight: token.lineHeight,
    ...props.style,
  };
  return h(BaseAssetPicker, { ...props, key: bound.key, style });
});

/** A plain shared text. It is not antd's TextArea, which would overwrite the value that Yjs controls. */
export const SharedTextArea = observer((props: FormilyInputProps<string>) => {
  const { onFocus, onBlur, 'aria-label': label } = props;
  const store = useStore();
  const { path, draft } = useFieldData();
  const { token } = theme.useToken();
  const ref = useRef<HTMLTextAreaElement>(null);
  const disabled = props.disabled || props.readOnly || path === undefined;
  useEffect(
    () => (path === undefined ? undefined : bindTextarea(store, path, ref.current!, { draft })),
    [store, path, draft],
  );
  const style = {
    display: 'block',
    boxSizing: 'border-box',
    width: '100%',
    padding: `${token.paddingXXS}px ${token.paddingSM - token.lineWidth}px`,
    border: `${token.lineWidth}px solid ${token.colorBorder}`,
    borderRadius: token.borderRadius,
    outlineColor: token.colorPrimary,
    background: disabled ? token.colorBgContainerDisabled : token.colorBgContainer,
    color: disabled ? token.colorTextDisabled : token.colorText,
    font: `${token.fontSize}px/${token.lineHeight} ${token.fontFamily}`,
    resize: 'vertical',
  } as const;
  return h('textarea', { ref, rows: 3, disabled, style, onFocus, onBlur, 'aria-label': label });
});
