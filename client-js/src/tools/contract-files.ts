/**
 * Reads contract files and bundles the files that they refer to into one document (SPEC C2). Never reads outside of
 * the contract's folder.
 */
import { existsSync, readFileSync, readdirSync, realpathSync, statSync } from 'node:fs';
import { basename, dirname, posix, relative, resolve, sep } from 'node:path';
import { isObject } from '../capture/wire.js';
import {
  SCHEMA_LIST_KEYWORDS,
  SCHEMA_MAP_KEYWORDS,
  SCHEMA_KEYWORDS,
  join,
  type Schema,
} from '../contract/contract-schema.js';

export const SUFFIX = '.schema.json';

/** An error in a contract file, with its place. */
export class ContractFileError extends Error {
  override readonly name = 'ContractFileError';

  constructor(
    readonly file: string,
    readonly pointer: string,
    reason: string,
  ) {
    super(`${file}${pointer && `#${pointer}`}: ${reason}`);
  }
}

export interface Bundled {
  /** The file name without `.schema.json`. */
  name: string;
  document: Schema;
  /** All files that were read. If any of them changes, the document may change. */
  files: string[];
}

/** Reads a contract whose `$ref`s may refer to other files in its folder or below. These become `$defs`. */
export function readContractFile(path: string): Bundled {
  const bundle = new Bundle(path);
  return { name: basename(path).replace(SUFFIX, ''), document: bundle.document(), files: bundle.files };
}

class Bundle {
  readonly files: string[] = [];
  private readonly root: string;
  private readonly folder: string;
  private readonly names = new Map<string, string>();
  private readonly queue: string[] = [];
  /** The `$id` of each file, to which its references are relative. */
  private readonly bases = new Map<string, string>();
  private ids: Map<string, string> | undefined;

  constructor(private readonly path: string) {
    this.folder = realPath(dirname(resolve(path)));
    this.root = realPath(path);
  }

  document(): Schema {
    const root = this.read(this.root);
    const taken = new Set(isObject(root.$defs) ? Object.keys(root.$defs) : []);
    this.names.set(this.root, '');
    const found = this.rewrite(root, this.root, '', taken) as Schema;
    const others: Schema = {};
    for (let path = this.queue.pop(); path !== undefined; path = this.queue.pop()) {
      const { $schema: _, $id: __, ...inner } = this.read(path);
      others[this.names.get(path)!] = this.rewrite(inner, path, '', taken);
    }
    return Object.keys(others).length === 0 ? found : { ...found, $defs: { ...(found.$defs as object), ...others } };
  }

  private read(path: string): Schema {
    this.files.push(path);
    let value: unknown;
    try {
      value = JSON.parse(readFileSync(path, 'utf8'));
    } catch (error) {
      throw new ContractFileError(this.displayPath(path), '', `the file cannot be read: ${(error as Error).message}`);
    }
    if (!isObject(value))
      throw new ContractFileError(this.displayPath(path), '', 'a schema file must contain a JSON object');
    this.bases.set(path, typeof value.$id === 'string' ? value.$id : '');
    return value;
  }

  /** A copy in which every `$ref` refers to the bundled document. */
  private rewrite(schema: unknown, path: string, pointer: string, taken: Set<string>): unknown {
    if (!isObject(schema)) return schema;
    const inner = (value: unknown, ...steps: string[]): unknown =>
      this.rewrite(value, path, steps.reduce(join, pointer), taken);
    return Object.fromEntries(
      Object.entries(schema).map(([name, value]) => {
        if (name === '$ref' && typeof value === 'string')
          return [name, this.reference(value, path, join(pointer, name), taken)];
        if (SCHEMA_KEYWORDS.has(name)) return [name, inner(value, name)];
        if (SCHEMA_LIST_KEYWORDS.has(name) && Array.isArray(value))
          return [name, value.map((item, at) => inner(item, name, String(at)))];
        if (SCHEMA_MAP_KEYWORDS.has(name) && isObject(value))
          return [name, Object.fromEntries(Object.entries(value).map(([key, item]) => [key, inner(item, name, key)]))];
        return [name, value];
      }),
    );
  }

  private reference(ref: string, path: string, pointer: string, taken: Set<string>): string {
    const [location, fragment] = ref.includes('#')
      ? [ref.slice(0, ref.indexOf('#')), ref.slice(ref.indexOf('#') + 1)]
      : [ref, ''];
    const fail = (reason: string): never => {
      throw new ContractFileError(this.displayPath(path), pointer, reason);
    };
    const target = location ? this.target(ref, location, path, fail) : path;
    if (!this.names.has(target)) this.names.set(target, this.register(target, taken));
    const name = this.names.get(target)!;
    return `#${name && encodeURI(join('/$defs', name)).replace(/[!'()*;,?:@&=+#]/g, percentEncode)}${fragment}`;
  }

  /** Finds the file that a reference names, by its path or its `$id` (JSON Schema 2020-12, section 8.2.1). */
  private target(ref: string, location: string, from: string, fail: (reason: string) => never): string {
    const isAbsolute = location.includes(':') || location.startsWith('/');
    const path = resolve(dirname(from), decodeURIComponent(location));
    const isFile = !isAbsolute && existsSync(path) && statSync(path).isFile();
    const uri = isFile ? undefined : absolute(location, this.bases.get(from)!);
    const byId = uri && this.filesById().get(uri);
    if (byId) return byId;
    if (isAbsolute)
      fail(`'${ref}' is neither a file at or below this folder nor the \`$id\` of one; nothing is fetched`);
    const target = isFile ? realPath(path) : path;
    if (!target.startsWith(this.folder + sep)) fail(`'${ref}' leads out of the folder of the contract`);
    if (!isFile) fail(`there is no file '${location}'`);
    return target;
  }

  /** All schema files in the folder or below by `$id`. Other files are ignored. */
  private filesById(): Map<string, string> {
    if (this.ids) return this.ids;
    this.ids = new Map();
    const names = readdirSync(this.folder, { recursive: true, encoding: 'utf8' }).filter((name) =>
      name.endsWith('.json'),
    );
    for (const path of names.map((name) => realPath(resolve(this.folder, name))).sort()) {
      const uri = path.startsWith(this.folder + sep) ? idOf(path) : undefined;
      if (uri && !this.ids.has(uri)) this.ids.set(uri, path);
    }
    return this.ids;
  }

  private register(target: string, taken: Set<string>): string {
    let name = this.displayPath(target);
    while (taken.has(name)) name += '_';
    taken.add(name);
    this.queue.push(target);
    return name;
  }

  private displayPath(path: string): string {
    return path === this.root ? this.path : relative(this.folder, path).split(sep).join('/');
  }
}

function idOf(path: string): string | undefined {
  try {
    const { $id } = JSON.parse(readFileSync(path, 'utf8')) as Schema;
    return typeof $id === 'string' ? $id.replace(/#$/, '') : undefined;
  } catch {
    return undefined;
  }
}

/** The absolute URI of a reference in a file with this `$id`. URIs are equal if their text is equal. */
function absolute(location: string, base: string): string | undefined {
  const [, scheme, host, path] = /^(https?:|file:)(\/\/[^/?#]*)([^?#]*)/.exec(base) ?? [];
  if (location.includes(':')) return location;
  if (scheme === undefined) return undefined;
  if (location.startsWith('//')) return scheme + location;
  return (
    scheme +
    host +
    posix.normalize(location.startsWith('/') ? location : `${path!.replace(/[^/]*$/, '') || '/'}${location}`)
  );
}

function percentEncode(letter: string): string {
  return `%${letter.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`;
}

function realPath(path: string): string {
  try {
    return realpathSync(path);
  } catch {
    return resolve(path);
  }
}
