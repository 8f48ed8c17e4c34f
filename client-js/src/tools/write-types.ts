/** Writes the generated types: one module per contract, only if its content has changed. */
import { existsSync, mkdirSync, readFileSync, readdirSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { SUFFIX, readContractFile } from './contract-files.js';
import { typesOf } from './typescript.js';

export interface WrittenTypes {
  contract: string;
  output: string;
  changed: boolean;
  /** All files that the types were generated from. */
  sources: string[];
}

/** The contract files that a name refers to: the file itself, or those in a folder. Throws if there are none. */
export function contractFiles(path: string): string[] {
  if (!existsSync(path)) throw new Error(`${path}: there is no such file or folder`);
  if (!statSync(path).isDirectory()) return [path];
  const found = readdirSync(path)
    .filter((name) => name.endsWith(SUFFIX))
    .sort()
    .map((name) => join(path, name));
  if (found.length === 0) throw new Error(`${path}: there is no file named *${SUFFIX} in it`);
  return found;
}

/** Writes the types of one contract to a `.ts` file, or into a folder under the contract's name. */
export function writeTypes(contract: string, output: string): WrittenTypes {
  const { name, document, files } = readContractFile(contract);
  const target = output.endsWith('.ts') ? output : join(output, `${basename(contract).replace(SUFFIX, '')}.ts`);
  const text = typesOf(document, name);
  const changed = !existsSync(target) || readFileSync(target, 'utf8') !== text;
  if (changed) replace(target, text);
  return { contract, output: target, changed, sources: files };
}

/** Replaces the file atomically, so readers see either the old or the new content. */
function replace(target: string, text: string): void {
  mkdirSync(dirname(target), { recursive: true });
  const temporary = `${target}.${process.pid}.tmp`;
  writeFileSync(temporary, text);
  renameSync(temporary, target);
}
