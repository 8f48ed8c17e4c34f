/**
 * Ready-made components that tell users what happens to their edits. Their colours are CSS variables:
 * `--sharelite-good`, `--sharelite-waiting`, `--sharelite-bad` and `--sharelite-line`. Text has the colour and font of
 * the page.
 */
'use client';

import {
  createElement as h,
  useEffect,
  useRef,
  useState,
  type CSSProperties,
  type HTMLAttributes,
  type ReactElement,
} from 'react';
import type { RejectedEdit, Status, Tree } from '../api.js';
import { errorMessage, type ErrorLike } from '../zh.js';
import { useRejected, useStatus, useStore } from './hooks.js';
import { isChinese } from './language.js';

/** Attributes of the outer element, such as `className`, and the language of the texts. */
export interface EditsProps extends HTMLAttributes<HTMLElement> {
  /** Default: the language of the page (`<html lang>`), if it is Chinese, or else English. */
  language?: 'en' | 'zh';
}

const en = {
  connection: { connecting: 'Connecting', online: 'Online', offline: 'Offline', closed: 'Disconnected' },
  denied: { forbidden: 'No access', not_found: 'No access', invalid_link: 'This link no longer works' } as Record<
    string,
    string
  >,
  saving: 'Saving',
  waiting: (count: number) => (count === 1 ? '1 edit is not sent yet' : `${count} edits are not sent yet`),
  uploading: (count: number) => (count === 1 ? '1 upload is not finished' : `${count} uploads are not finished`),
  storage: {
    device: 'kept on this device',
    session: 'kept until you close the browser',
    memory: 'lost if you close this page',
  },
  rejected: (count: number) => (count === 1 ? '1 edit was not accepted' : `${count} edits were not accepted`),
  reasons: {
    not_found: 'The object was removed or is not loaded. If it returns, you can try again.',
    contract_changed: 'The application was updated, and this edit no longer fits.',
    forbidden: 'You may not edit this.',
    outside_selection: 'This affects a part of the project that is not loaded. Load it, then try again.',
    conflict: 'Another user changed it first.',
    not_restored: 'Undo could not restore this, because the project has changed since.',
    version_gone: 'This edit is too old to undo. Trying again makes the following changes instead.',
    text_reset: 'The text was reset. Trying again replaces it with this one.',
  } as Record<string, string>,
  error: ({ message }: ErrorLike) => message,
  change: { inserted: ' (added)', updated: '', moved: ' (moved)', deleted: ' (removed)' },
  notUploaded: ' (not uploaded)',
  retry: 'Try again',
  retryValid: 'Save what is still valid',
  noneValid: 'Nothing more can be saved automatically.',
  edit: 'Edit',
  copy: 'Copy',
  copied: 'Copied',
  notCopied: 'The browser does not allow copying here. Select the text instead.',
  drop: 'Discard',
};

const zh: typeof en = {
  connection: { connecting: '连接中', online: '在线', offline: '离线', closed: '已断开' },
  denied: { forbidden: '无权访问', not_found: '无权访问', invalid_link: '此链接已失效' },
  saving: '正在保存',
  waiting: (count) => `${count} 项修改尚未发送`,
  uploading: (count) => `${count} 项上传尚未完成`,
  storage: { device: '已保存在本机', session: '保留至关闭浏览器', memory: '关闭此页面后将丢失' },
  rejected: (count) => `${count} 项修改未被接受`,
  reasons: {
    not_found: '对象已被删除或未加载；恢复后可以重试。',
    contract_changed: '应用已更新，这项修改不再适用。',
    forbidden: '你无权编辑此内容。',
    outside_selection: '这项修改涉及未加载的内容；加载后可以重试。',
    conflict: '其他人已先修改。',
    not_restored: '项目此后已有改动，撤销未能恢复这些内容。',
    version_gone: '这项修改太久远，无法撤销。重试会改为执行以下改动。',
    text_reset: '文本已被重置。重试会用以下内容替换它。',
  },
  error: errorMessage,
  change: { inserted: '（新增）', updated: '', moved: '（移动）', deleted: '（删除）' },
  notUploaded: '（未上传）',
  retry: '重试',
  retryValid: '保存仍然有效的部分',
  noneValid: '没有可以自动保存的内容。',
  edit: '编辑',
  copy: '复制',
  copied: '已复制',
  notCopied: '浏览器不允许在此复制，请手动选择文本。',
  drop: '放弃',
};

function textsFor(language: EditsProps['language']): typeof en {
  return isChinese(language) ? zh : en;
}

const GOOD = 'var(--sharelite-good, #2e7d32)';
const WAITING = 'var(--sharelite-waiting, #b26a00)';
const BAD = 'var(--sharelite-bad, #c62828)';
const LINE = '1px solid var(--sharelite-line, #8888)';
const ROW: CSSProperties = { display: 'flex', flexWrap: 'wrap', alignItems: 'center', gap: '0.5em' };
const BUTTON: CSSProperties = {
  font: 'inherit',
  color: 'inherit',
  background: 'none',
  border: LINE,
  borderRadius: '0.4em',
  padding: '0.25em 0.7em',
  cursor: 'pointer',
};

/**
 * The state of the connection, how many edits and uploads wait, and how many were rejected. Screen readers
 * announce a new state and rejected edits, but not each edit.
 */
export function SyncStatus({ language, style, ...attributes }: EditsProps): ReactElement {
  const texts = textsFor(language);
  const { connection, pending, uploads, storage, error } = useStatus();
  const rejected = groupEdits(useRejected()).length;
  const isSaving = useDelayed(connection === 'online' && pending + uploads > 0);
  const isWaiting = pending + uploads > 0 && (connection !== 'online' || isSaving);
  const denied = connection === 'offline' ? texts.denied[error?.code ?? ''] : undefined;
  return h(
    'span',
    { title: error && texts.error(error), ...attributes, style: { ...ROW, display: 'inline-flex', ...style } },
    h('span', {
      'aria-hidden': true,
      style: {
        width: '0.6em',
        height: '0.6em',
        borderRadius: '50%',
        background: denied ? BAD : colorOf(connection, isWaiting),
      },
    }),
    h('span', { role: 'status' }, denied ?? (isSaving ? texts.saving : texts.connection[connection])),
    isWaiting && pending > 0 && h('span', null, `${texts.waiting(pending)} · ${texts.storage[storage]}`),
    isWaiting && uploads > 0 && h('span', null, texts.uploading(uploads)),
    h('span', { role: 'status' }, rejected > 0 && texts.rejected(rejected)),
  );
}

function colorOf(connection: Status['connection'], isWaiting: boolean): string {
  if (connection === 'closed') return BAD;
  return connection === 'online' && !isWaiting ? GOOD : WAITING;
}

/** Milliseconds after which saving is shown. Most edits are saved sooner, and the text would flicker. */
const SAVING_DELAY_MS = 1000;

function useDelayed(isActive: boolean): boolean {
  const [hasElapsed, setElapsed] = useState(false);
  useEffect(() => {
    if (!isActive) return setElapsed(false);
    const timer = setTimeout(() => setElapsed(true), SAVING_DELAY_MS);
    return () => clearTimeout(timer);
  }, [isActive]);
  return isActive && hasElapsed;
}

/** The user's rejected edits with their content, the reason and what can be done. Renders nothing if there are none. */
export function RejectedEditList({
  language,
  onEdit,
  style,
  ...attributes
}: EditsProps & {
  /** Opens an edit as a draft: `({ id }) => setDraft(store.rejected.edit(id))`. Without it, there is no such button. */
  onEdit?: ((edit: RejectedEdit) => void) | undefined;
}): ReactElement | null {
  const texts = textsFor(language);
  const list = groupEdits(useRejected());
  const section = useRef<HTMLElement>(null);
  if (list.length === 0) return null;
  const title = texts.rejected(list.length);
  const changes = list.flatMap((edits) => edits.at(-1)!.changes);
  const hasParts = changes.length > 1 || changes.some(({ values }) => Object.keys(values).length > 1);
  // The button that had the focus disappears together with its edit.
  const done = (): void => section.current?.focus();
  return h(
    'section',
    { 'aria-label': title, ...attributes, ref: section, tabIndex: -1, style },
    h('strong', null, title),
    h(
      'ul',
      { style: { listStyle: 'none', margin: 0, padding: 0 } },
      list.map((edits) => h(Edit, { key: edits[0]!.id, edits, texts, onEdit, done })),
    ),
    hasParts && h(RetryValid, { texts, done }),
  );
}

function RetryValid({ texts, done }: { texts: typeof en; done: () => void }): ReactElement {
  const { rejected } = useStore();
  const [message, setMessage] = useState('');
  const onClick = (): void => {
    try {
      setMessage(rejected.retryValid().length === 0 ? texts.noneValid : '');
      done();
    } catch (error) {
      setMessage(texts.error(error as Error));
    }
  };
  return h(
    'div',
    { style: { ...ROW, borderTop: LINE, marginTop: '0.6em', paddingTop: '0.6em' } },
    h('button', { type: 'button', style: BUTTON, onClick }, texts.retryValid),
    h('span', { role: 'status' }, message),
  );
}

/** Each keystroke in a field is an edit. Those that only continue a text are shown as one. */
function groupEdits(list: readonly RejectedEdit[]): RejectedEdit[][] {
  const groups: RejectedEdit[][] = [];
  let before: string | undefined;
  for (const edit of list) {
    const { changes } = edit;
    const values = changes.flatMap((change) => Object.values(change.values));
    // Typing in a shared text needs the edits before it.
    const text =
      !edit.typed && changes.length === 1 && values.length === 1 && typeof values[0] === 'string'
        ? textOf(edit, en)
        : undefined;
    if (before !== undefined && text?.startsWith(before)) groups.at(-1)!.push(edit);
    else groups.push([edit]);
    before = text;
  }
  return groups;
}

function Edit({
  edits,
  texts,
  onEdit,
  done,
}: {
  edits: RejectedEdit[];
  texts: typeof en;
  onEdit: ((edit: RejectedEdit) => void) | undefined;
  done: () => void;
}): ReactElement {
  const { rejected } = useStore();
  const [message, setMessage] = useState('');
  const edit = edits.at(-1)!;
  const { id, reason, mutation } = edit;
  const button = (name: string, action: () => void): ReactElement =>
    h('button', { type: 'button', style: BUTTON, onClick: action }, name);
  const end = (action: () => void) => (): void => {
    try {
      action();
      for (const shorter of edits.slice(0, -1)) rejected.drop(shorter.id);
      done();
    } catch (error) {
      setMessage(texts.error(error as Error));
    }
  };
  const copy = (): void => {
    // Pages without HTTPS have no clipboard.
    Promise.resolve(navigator.clipboard)
      .then((clipboard) => clipboard.writeText(textOf(edit, texts)))
      .then(
        () => setMessage(texts.copied),
        () => setMessage(texts.notCopied),
      );
  };
  return h(
    'li',
    { style: { borderTop: LINE, marginTop: '0.6em', paddingTop: '0.6em' } },
    texts.reasons[reason.code] ?? texts.error(reason),
    h(
      'pre',
      {
        style: {
          font: 'inherit',
          margin: '0.5em 0',
          maxHeight: '10em',
          overflow: 'auto',
          whiteSpace: 'pre-wrap',
          overflowWrap: 'anywhere',
          userSelect: 'text',
        },
        tabIndex: 0,
      },
      textOf(edit, texts),
    ),
    h(
      'div',
      { style: ROW },
      button(
        texts.retry,
        end(() => rejected.retry(id)),
      ),
      onEdit &&
        mutation.changes &&
        button(
          texts.edit,
          end(() => onEdit(edit)),
        ),
      button(texts.copy, copy),
      button(
        texts.drop,
        end(() => rejected.drop(id)),
      ),
      h('span', { role: 'status' }, message),
    ),
  );
}

/** The content of an edit, as it is shown and copied. */
function textOf({ changes, upload, mutation: { call, args = {} } }: RejectedEdit, texts: typeof en): string {
  if (upload !== undefined) return upload.paths.map((path) => path + texts.notUploaded).join('\n');
  if (call !== undefined) return `${call} ${JSON.stringify(args)}`;
  return changes
    .map(({ change, path, values }) =>
      [
        path + texts.change[change],
        ...Object.entries(values).map(([name, value]) => `  ${name}: ${formatValue(value)}`),
      ].join('\n'),
    )
    .join('\n');
}

function formatValue(value: Tree): string {
  return typeof value === 'string' ? value : JSON.stringify(value);
}
