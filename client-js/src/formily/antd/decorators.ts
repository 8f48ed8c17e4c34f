/** What surrounds the inputs: labels with conflicts and other editors, headings, and the row of a vector. */
'use client';

import { FormItem as BaseFormItem, type IFormItemProps } from '@formily/antd-v5';
import { isDataField, type Field, type GeneralField } from '@formily/core';
import { observer, useField } from '@formily/react';
import { Button, theme, Typography } from 'antd';
import { createElement as h, type PropsWithChildren, type ReactElement } from 'react';
import type { FieldData } from '../bind-form.js';
import { textsOf } from '../language.js';

/** What `bindForm` knows about the current field. Call it in an `observer`. */
export function useFieldData(): Partial<FieldData> {
  return useField().data ?? {};
}

/** The FormItem of the component set, which also tells who else edits the property, and resolves its conflict. */
export const FormItem = observer((props: PropsWithChildren<IFormItemProps>) => {
  const { description } = useField();
  const { path, draft, conflict, editors = [] } = useFieldData();
  const texts = textsOf();
  const names = [...new Set(editors.map(({ name, user }) => name ?? user ?? texts.anotherUser))];
  const choice = (label: string, which: 'mine' | 'theirs'): ReactElement =>
    h(Button, { size: 'small', onClick: () => draft?.resolve(conflict!.path, which) }, label);
  const notes = [
    props.extra ?? description,
    names.length > 0 && texts.editing(names),
    conflict &&
      h(
        'div',
        { style: { display: 'flex', flexWrap: 'wrap', alignItems: 'center', gap: 8, paddingBlock: 4 } },
        h(Typography.Text, { type: 'warning' }, texts.conflict(conflict.byName ?? conflict.by ?? texts.anotherUser)),
        choice(texts.keepMine, 'mine'),
        choice(texts.useTheirs, 'theirs'),
      ),
  ].flatMap((note, key) => (note ? [h('div', { key }, note)] : []));
  const attributes = { 'data-path': path, extra: notes.length > 0 ? notes : undefined };
  return h(BaseFormItem, { ...props, ...attributes });
});

/** A heading for an object or a list, with its description and errors. */
export const Group = observer(({ children }: PropsWithChildren) => {
  const field = useField<Field>();
  const { path } = useFieldData();
  const { token } = theme.useToken();
  const depth = depthOf(field);
  const line = `${token.lineWidth}px solid ${token.colorSplit}`;
  const frame =
    depth === 0
      ? { borderTop: line, paddingTop: token.padding }
      : { borderInlineStart: line, paddingInlineStart: token.paddingSM };
  const heading = {
    margin: `0 0 ${token.marginSM}px`,
    color: token.colorTextHeading,
    fontFamily: token.fontFamily,
    fontSize: depth === 0 ? token.fontSizeLG : token.fontSize,
    fontWeight: token.fontWeightStrong,
  };
  return h(
    'div',
    { role: 'group', 'aria-label': field.title, 'data-path': path, style: { ...frame, marginBottom: token.margin } },
    h(`h${Math.min(6, 3 + depth)}`, { style: heading }, field.title),
    field.description && h(Typography.Paragraph, { type: 'secondary' }, field.description),
    children,
    field.selfErrors?.map((error) => h(Typography.Paragraph, { key: error, type: 'danger' }, error)),
  );
});

/** The number of groups around a field. */
function depthOf({ parent }: GeneralField): number {
  return parent ? depthOf(parent) + Number(isDataField(parent) && parent.decoratorType === 'Group') : 0;
}

/** Puts the coordinates of a vector side by side, as far as they fit. */
export function Vector({ children }: PropsWithChildren): ReactElement {
  const style = { display: 'grid', gridTemplateColumns: 'repeat(auto-fit, minmax(84px, 1fr))', gap: 8 };
  return h('div', { style }, children);
}
