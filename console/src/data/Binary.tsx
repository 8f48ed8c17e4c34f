import { useRef } from 'react';
import type { Key, Tree } from 'sharelite';
import { quoted, showLeaf, type Leaf, type Table } from 'sharelite/tables';
import { readValue, saveFile } from '../app/api';
import { formatBytes, t } from '../app/text';
import { useProject } from '../project/context';
import { IconButton } from '../ui/Icon';
import { attempt } from '../ui/messages';
import { fromTable, whereKey } from './rows';
import { columnTitle } from './titles';

/** The limit of a mutation is 32 MiB, and bytes are sent as base64. */
const MAX_UPLOAD = 20 * 1024 * 1024;
const EXTENSIONS = { png: '\x89PNG', jpg: '\xff\xd8\xff', gif: 'GIF8', pdf: '%PDF', zip: 'PK\x03\x04' };

export const isBinary = (leaf: Leaf, value: Tree | undefined): boolean =>
  leaf.type === 'BLOB' || value instanceof Uint8Array;

/** `value`: as a store or the length that a page of rows has it. Undefined for NULL. */
export function sizeOf(value: Tree | undefined): number | undefined {
  if (typeof value === 'string') return Math.floor(value.replace(/=+$/, '').length * 0.75);
  return value instanceof Uint8Array ? value.length : typeof value === 'number' ? value : undefined;
}

interface Props {
  table: Table;
  leaf: Leaf;
  size: number | undefined;
  /** Where the server has this value. */
  stored: { key: Key; at: number | undefined };
  onUpload?: (value: Tree) => unknown;
  /** -1 in a grid. */
  tabIndex?: number;
}

/** The size of a binary value, with buttons to download and replace it. */
export function Binary({ table, leaf, size, stored, onUpload, tabIndex }: Props) {
  const { project } = useProject();
  const name = columnTitle(table, leaf.column);
  const picker = useRef<HTMLInputElement>(null);
  const download = async ({ key, at }: Props['stored']) => {
    const bytes = await readValue(
      project.id,
      { sql: `SELECT ${quoted(leaf.column)} ${fromTable(table)} ${whereKey(table, key)}`, params: key },
      at,
    );
    if (!(bytes instanceof Uint8Array)) throw new Error(t('The server does not have this value.'));
    const start = String.fromCharCode(...bytes.subarray(0, 4));
    const extension = Object.entries(EXTENSIONS).find(([, signature]) => start.startsWith(signature))?.[0] ?? 'bin';
    saveFile(
      new Blob([bytes as Uint8Array<ArrayBuffer>]),
      `${[table.name, ...key, leaf.column].join('-')}.${extension}`,
    );
  };
  const upload = async (file: File) => {
    if (file.size > MAX_UPLOAD)
      throw new Error(
        t('The file has {size}. Choose one of at most {limit}.', {
          size: formatBytes(file.size),
          limit: formatBytes(MAX_UPLOAD),
        }),
      );
    const bytes = new Uint8Array(await file.arrayBuffer());
    await onUpload!(showLeaf(leaf, bytes)!);
  };
  return (
    <span className="binary">
      <span className={size === undefined ? 'null grow' : 'grow'}>
        {size === undefined ? 'NULL' : formatBytes(size)}
      </span>
      {size !== undefined && (
        <IconButton
          icon="download"
          tabIndex={tabIndex}
          label={t('Download {name}', { name })}
          onClick={() => attempt(() => download(stored))}
        />
      )}
      {onUpload && (
        <IconButton
          icon="upload"
          tabIndex={tabIndex}
          label={t('Upload {name}', { name })}
          onClick={() => picker.current!.click()}
        />
      )}
      {onUpload && (
        <input
          ref={picker}
          type="file"
          hidden
          onChange={({ target }) => {
            const [file] = target.files!;
            if (file) attempt(() => upload(file));
            target.value = '';
          }}
        />
      )}
    </span>
  );
}
