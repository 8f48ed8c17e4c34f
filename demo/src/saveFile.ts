/** Lets the browser download data as a file. */
export function saveFile(data: Blob, name: string): void {
  const link = Object.assign(document.createElement('a'), { href: URL.createObjectURL(data), download: name });
  link.click();
  URL.revokeObjectURL(link.href);
}
