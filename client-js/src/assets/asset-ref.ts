/** References to the files of assets: `asset:<id>/<path>`. The path is not percent-encoded. */

/** The asset and the path of a reference; undefined for all other values. */
export function parseAssetRef(ref: unknown): { id: string; path: string } | undefined {
  const [, id, path] = (typeof ref === 'string' && /^asset:([0-9a-f]{64})\/(.+)$/s.exec(ref)) || [];
  return id !== undefined && path !== undefined && isValidPath(path) ? { id, path } : undefined;
}

export function assetRef(id: string, path: string): string {
  return `asset:${id}/${path}`;
}

/** Rows come from other users, and a path with `..` would lead to another URL of the server. */
export function isValidPath(path: string): boolean {
  return !/[\\\p{Cc}\p{Cs}]|\/\.{0,2}\//u.test(`/${path}/`);
}

export function encodePath(path: string): string {
  return path.split('/').map(encodeURIComponent).join('/');
}
