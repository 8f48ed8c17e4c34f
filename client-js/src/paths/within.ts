/** Whether a path lies at or below others. */

/** The empty path is the whole project. The test takes equally long for any number of places. */
export function withinAny(places: Iterable<string>): (path: string) => boolean {
  const known = new Set(places);
  return (path) => {
    for (let end = path.length; end > 0; end = path.lastIndexOf('/', end - 1))
      if (known.has(path.slice(0, end))) return true;
    return known.has('');
  };
}
