/**
 * The control for a property with `"format": "asset"`. Its colours are the CSS variables `--sharelite-accent`,
 * `--sharelite-bad` and `--sharelite-line`. Text has the colour and font of the page.
 */
'use client';

import {
  createElement as h,
  useEffect,
  useMemo,
  useRef,
  useState,
  type ChangeEvent,
  type CSSProperties,
  type DragEvent,
  type HTMLAttributes,
  type ReactElement,
} from 'react';
import { assetRef } from '../assets/asset-ref.js';
import { filesOf } from '../assets/chosen-files.js';
import { createAssets, parseAssetRef, type AssetState } from '../assets/index.js';
import { useAsset, useStore } from '../react/index.js';
import { isChinese } from '../react/language.js';
import type { ErrorLike } from '../zh.js';
import { en, zh } from './asset-texts.js';
import { extensionsOf, matchingPaths } from './asset-types.js';

/** Other attributes, such as `aria-label` and `className`, go to the outer element. */
export interface AssetPickerProps extends Omit<HTMLAttributes<HTMLElement>, 'onChange'> {
  /** A reference such as `asset:<id>/scene.gltf`. */
  value?: string | null | undefined;
  /** Called with the new reference before the upload has finished, or with null if the user clears the field. */
  onChange?: ((value: string | null) => void) | undefined;
  /** Called when an upload begins, with a promise like `AddedAsset.uploaded`. */
  onUpload?: ((uploaded: Promise<void>) => void) | undefined;
  /** The `pattern` of the property. It limits the types, and selects the main file of a folder. */
  pattern?: string | undefined;
  /** Why the value is invalid. */
  error?: ErrorLike | undefined;
  /** The value can be replaced, but not cleared. */
  required?: boolean | undefined;
  readOnly?: boolean | undefined;
  /** The same as `readOnly`. */
  disabled?: boolean | undefined;
  /** Default: the language of the page (`<html lang>`), if it is Chinese, or else English. */
  language?: 'en' | 'zh' | undefined;
}

interface Lookup {
  id: string;
  contents?: { size: number; paths: readonly string[] };
  error?: ErrorLike;
}

const IMAGE = /\.(avif|gif|jpe?g|png|svg|webp)$/i;
/** A larger image is not worth its download as a preview. */
const MAX_PREVIEW_BYTES = 20 * 2 ** 20;
const MAX_MAIN_FILES = 100;

const ACCENT = 'var(--sharelite-accent, #2563eb)';
const LINE = 'var(--sharelite-line, #8886)';
const ROW: CSSProperties = { display: 'flex', flexWrap: 'wrap', alignItems: 'center', gap: '0.5em' };
const BOX: CSSProperties = {
  position: 'relative',
  display: 'grid',
  gridTemplateColumns: 'minmax(0, 1fr)',
  gap: '0.6em',
  padding: '0.7em',
  borderRadius: 'var(--sharelite-radius, 0.5em)',
};
const PREVIEW: CSSProperties = {
  display: 'grid',
  flex: 'none',
  placeItems: 'center',
  width: '4.5em',
  height: '4.5em',
  borderRadius: '0.4em',
  background: '#8882',
  objectFit: 'cover',
};
const BUTTON: CSSProperties = {
  font: 'inherit',
  color: 'inherit',
  background: 'none',
  border: `1px solid ${LINE}`,
  borderRadius: '0.4em',
  padding: '0.25em 0.7em',
  cursor: 'pointer',
};
/** Not `hidden`, because the browser shows a validation message only at a control that it can focus. */
const INVISIBLE: CSSProperties = { position: 'absolute', width: 1, height: 1, opacity: 0, pointerEvents: 'none' };

/**
 * Lets the user choose or drop a file or a folder, and shows its name, size, preview and upload. It needs a
 * `StoreProvider`, and has the props that formily gives to a component. While it reads files, its `<form>` cannot be
 * submitted.
 */
export function AssetPicker({
  value,
  onChange,
  onUpload,
  pattern,
  error: invalid,
  required,
  readOnly,
  disabled,
  language,
  style,
  ...attributes
}: AssetPickerProps): ReactElement {
  const texts = isChinese(language) ? zh : en;
  const assets = createAssets(useStore());
  const target = value ? parseAssetRef(value) : undefined;
  const { url, state, progress, loading, error } = useAsset(value);
  const { contents, error: contentsError } = useContents(target?.id, state, progress > 0);
  const [reading, setReading] = useState<{ controller: AbortController; progress?: number }>();
  const [problem, setProblem] = useState<string>();
  const [isDragging, setDragging] = useState(false);
  const filePicker = useRef<HTMLInputElement>(null);
  const folderPicker = useRef<HTMLInputElement>(null);
  const chooseButton = useRef<HTMLButtonElement>(null);
  const latest = useRef({ onChange, onUpload });
  const canEdit = !readOnly && !disabled;
  const controller = reading?.controller;
  const extensions = extensionsOf(pattern);

  useEffect(() => {
    latest.current = { onChange, onUpload };
  });
  useEffect(() => {
    filePicker.current?.setCustomValidity(controller ? texts.stillReading : '');
  }, [controller, texts]);
  const running = useRef<AbortController>(undefined);
  useEffect(() => (canEdit ? () => running.current?.abort() : undefined), [canEdit]);

  async function add(source: File[] | DataTransfer): Promise<void> {
    const controller = new AbortController();
    const { signal } = controller;
    running.current?.abort();
    running.current = controller;
    signal.addEventListener('abort', () => setReading(undefined));
    setReading({ controller });
    setProblem(undefined);
    try {
      const files = await filesOf(source, undefined);
      signal.throwIfAborted();
      const paths = files.map(([path]) => path);
      const [main] = matchingPaths(paths, pattern);
      if (main === undefined && pattern !== undefined) {
        const wanted = extensions ? texts.ofType(extensions) : texts.matching(pattern);
        return setProblem(paths.length === 1 ? texts.wrongFile(paths[0]!, wanted) : texts.wrongFolder(wanted));
      }
      const added = await assets.add(new Map(files), {
        signal,
        onProgress({ phase, bytes, total }) {
          if (phase === 'hashing' && !signal.aborted) setReading({ controller, progress: bytes / (total || 1) });
        },
      });
      signal.throwIfAborted();
      latest.current.onUpload?.(added.uploaded);
      latest.current.onChange?.(added.ref(main));
    } catch (failure) {
      if (!signal.aborted) setProblem(texts.error(failure as ErrorLike));
    } finally {
      if (running.current === controller) {
        running.current = undefined;
        setReading(undefined);
      }
    }
  }

  function onDrag(event: DragEvent): void {
    if (!event.dataTransfer.types.includes('Files')) return;
    // Otherwise the browser leaves the page to show the file, or the page takes it for something else.
    event.preventDefault();
    event.stopPropagation();
    if (!canEdit) event.dataTransfer.dropEffect = 'none';
    setDragging(canEdit && event.type === 'dragover');
    if (canEdit && event.type === 'drop') void add(event.dataTransfer);
  }

  function retry(id: string): void {
    chooseButton.current?.focus();
    const uploaded = assets.retry(id);
    // `useAsset` has the reason of a failure.
    void Promise.allSettled([uploaded]);
    onUpload?.(uploaded);
  }

  function clearOrCancel(): void {
    chooseButton.current?.focus();
    setProblem(undefined);
    if (controller) controller.abort();
    else onChange?.(null);
  }

  const picker = {
    type: 'file',
    tabIndex: -1,
    'aria-hidden': true,
    style: INVISIBLE,
    onChange({ target: input }: ChangeEvent<HTMLInputElement>) {
      if (input.files!.length > 0) void add([...input.files!]);
      input.value = '';
    },
  };
  const button = (label: string, onClick: () => void, ref?: typeof chooseButton): ReactElement =>
    h('button', { type: 'button', style: BUTTON, onClick, ref }, label);
  const isUploading = state === 'local' && progress > 0;
  const status = reading ? texts.reading : target && !loading && (isUploading ? texts.uploading : texts.states[state]);
  const facts = reading
    ? []
    : [
        contents && formatBytes(contents.size),
        contents && contents.paths.length > 1 && texts.files(contents.paths.length),
      ];
  const hasBar = reading || (target && (state === 'local' || state === 'missing') && progress > 0);
  const cause = invalid ?? error ?? contentsError;
  const failure = problem ?? (value && !target ? texts.notAReference : cause && texts.error(cause));
  const hasPreview = target && url && IMAGE.test(target.path) && contents && contents.size <= MAX_PREVIEW_BYTES;
  const name = target?.path ?? (value || (canEdit ? texts.drop : texts.none));

  return h(
    'div',
    {
      role: 'group',
      ...attributes,
      'data-state': reading ? 'reading' : target ? state : 'empty',
      style: { ...BOX, border: `1px ${value ? 'solid' : 'dashed'} ${isDragging ? ACCENT : LINE}`, ...style },
      onDragOver: onDrag,
      onDragLeave: onDrag,
      onDrop: onDrag,
    },
    h(
      'div',
      { style: { ...ROW, flexWrap: 'nowrap', gap: '0.8em' } },
      hasPreview
        ? h('img', { key: url, src: url, alt: '', style: PREVIEW })
        : target &&
            h('span', { style: PREVIEW, 'aria-hidden': true }, /\.(\w{1,5})$/.exec(target.path)?.[1]?.toUpperCase()),
      h(
        'div',
        { style: { display: 'grid', flex: 1, gap: '0.15em', minWidth: 0, overflowWrap: 'anywhere' } },
        state === 'ready' && url
          ? h('a', { href: url, target: '_blank', rel: 'noreferrer', style: { justifySelf: 'start' } }, name)
          : h('span', null, name),
        h(
          'small',
          null,
          facts
            .map((fact) => fact && `${fact} · `)
            .filter(Boolean)
            .join(''),
          h('span', { role: 'status' }, status),
          !value && !reading && canEdit && extensions?.join(' '),
        ),
        hasBar &&
          h('progress', {
            value: reading ? reading.progress : progress,
            'aria-label': status,
            style: { width: '100%', accentColor: ACCENT },
          }),
      ),
    ),
    failure && h('small', { role: 'alert', style: { color: 'var(--sharelite-bad, #c62828)' } }, failure),
    canEdit &&
      target &&
      contents &&
      h(MainFile, {
        label: texts.mainFile,
        paths: contents.paths,
        pattern,
        path: target.path,
        onSelect: (path) => onChange?.(assetRef(target.id, path)),
      }),
    canEdit &&
      h(
        'div',
        { style: ROW },
        target && state === 'rejected' && button(texts.retry, () => retry(target.id)),
        button(value ? texts.replace : texts.chooseFile, () => filePicker.current!.click(), chooseButton),
        button(texts.chooseFolder, () => folderPicker.current!.click()),
        (reading || (value && !required)) && button(reading ? texts.cancel : texts.clear, clearOrCancel),
        h('input', { ...picker, ref: filePicker, accept: extensions?.join() }),
        h('input', { ...picker, ref: folderPicker, webkitdirectory: '' }),
      ),
  );
}

/** Offered if several files of a folder fit. */
function MainFile({
  label,
  paths,
  pattern,
  path,
  onSelect,
}: {
  label: string;
  paths: readonly string[];
  pattern: string | undefined;
  path: string;
  onSelect: (path: string) => void;
}): ReactElement | false {
  const matching = useMemo(() => matchingPaths(paths, pattern).slice(0, MAX_MAIN_FILES), [paths, pattern]);
  const options = [...new Set([...matching, path])];
  return (
    options.length > 1 &&
    h(
      'label',
      { style: { ...ROW, flexWrap: 'nowrap', fontWeight: 'inherit' } },
      label,
      h(
        'select',
        {
          value: path,
          style: { flex: 1, minWidth: 0 },
          onChange: (event: ChangeEvent<HTMLSelectElement>) => onSelect(event.target.value),
        },
        options.map((option) => h('option', { key: option, value: option }, option)),
      ),
    )
  );
}

/** The size and the paths of an asset, from this device or else from the server. */
function useContents(id: string | undefined, state: AssetState, hasBytes: boolean): Partial<Lookup> {
  const assets = createAssets(useStore());
  const [lookup, setLookup] = useState<Lookup>();
  const current = lookup?.id === id ? lookup : undefined;
  const isKnown = current?.contents !== undefined;
  useEffect(() => {
    if (id === undefined || isKnown || (state === 'missing' && !hasBytes)) return undefined;
    let isCurrent = true;
    const local = assets.uploads.find((upload) => upload.id === id);
    if (local !== undefined) setLookup({ id, contents: local });
    else
      assets.get(id).then(
        ({ size, files }) => isCurrent && setLookup({ id, contents: { size, paths: files.map(([path]) => path) } }),
        (error: ErrorLike) => isCurrent && setLookup({ id, error }),
      );
    return () => {
      isCurrent = false;
    };
  }, [assets, id, isKnown, state, hasBytes]);
  return current ?? {};
}

function formatBytes(count: number): string {
  const power = count < 1024 ? 0 : Math.min(4, Math.floor(Math.log2(count) / 10));
  const value = count / 1024 ** power;
  return `${value >= 10 || power === 0 ? Math.round(value) : value.toFixed(1)} ${['B', 'KB', 'MB', 'GB', 'TB'][power]}`;
}
