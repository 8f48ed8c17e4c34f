/** What the `pattern` of a property with `"format": "asset"` says about files. */
import { patternCheckOf } from '../validate/patterns.js';

/** Stands for the id, which is known only after all bytes were read. */
const ANY_ASSET = `asset:${'0'.repeat(64)}/`;
const EXTENSIONS = /^(?:\(\?i\))?\\\.(?:\((?:\?:)?([\w|?]+)\)|([\w?]+))\$$/;

/**
 * The paths that a property with this `pattern` can refer to. The first is the main file of a folder: the one nearest
 * to its top. Patterns are checked once a store has opened their contract.
 */
export function matchingPaths(paths: Iterable<string>, pattern: string | undefined): string[] {
  const check = pattern === undefined ? undefined : patternCheckOf(pattern);
  // Such as the `._scene.gltf` that macOS writes beside `scene.gltf`.
  const isHidden = (path: string): number => Number(/(^|\/)\./.test(path));
  const depth = (path: string): number => path.split('/').length;
  return [...paths]
    .filter((path) => check?.(ANY_ASSET + path) === undefined)
    .sort((a, b) => isHidden(a) - isHidden(b) || depth(a) - depth(b) || (a < b ? -1 : 1));
}

/** The extensions that a pattern such as `\.(png|jpe?g)$` lists, with their dots. undefined for other patterns. */
export function extensionsOf(pattern: string | undefined): string[] | undefined {
  const [, several, one] = EXTENSIONS.exec(pattern ?? '') ?? [];
  const extensions = (several ?? one)
    ?.split('|')
    .flatMap((each) => [each.replace(/\w\?/, ''), each.replace('?', '')])
    .map((each) => `.${each}`);
  return extensions?.some((each) => each.includes('?')) ? undefined : extensions && [...new Set(extensions)];
}
