/** Creates and parses paths of the store. */

export const pathTo = (...segments: string[]): string =>
  segments.map((segment, k) => (k === 1 || k === 3 ? encodeURIComponent(segment) : segment)).join('/');

/** The key of a path's row; undefined if the path is a whole table. */
export function idIn(path: string): string | undefined {
  const segment = path.split('/')[1];
  return segment === undefined ? undefined : decodeURIComponent(segment);
}

/** `annotation/a1` from `annotation/a1/icon/size`. */
export const rowOf = (path: string): string => path.split('/').slice(0, 2).join('/');
export const tableOf = (path: string): string => path.split('/')[0]!;

/** Combines `annotation/a1` and `icon.size` into one path. */
export const property = (row: string, name: string): string => `${row}/${name.replaceAll('.', '/')}`;
