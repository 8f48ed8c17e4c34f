/** The cached blocks of a snapshot, by number. The least recently used ones are evicted first. */
export class BlockCache {
  /** In order of use. */
  private readonly blocks = new Map<number, Uint8Array>();
  private totalBytes = 0;

  /** `capacity`: size in bytes. At least one block is always kept. */
  constructor(private readonly capacity: number) {}

  /** Total size of the cached blocks. */
  get bytes(): number {
    return this.totalBytes;
  }

  has(number: number): boolean {
    return this.blocks.has(number);
  }

  get(number: number): Uint8Array | undefined {
    const block = this.blocks.get(number);
    if (block === undefined) return undefined;
    this.blocks.delete(number);
    this.blocks.set(number, block);
    return block;
  }

  put(number: number, block: Uint8Array): void {
    this.drop(number);
    this.blocks.set(number, block);
    this.totalBytes += block.length;
    for (const oldest of this.blocks.keys()) {
      if (this.totalBytes <= this.capacity || oldest === number) return;
      this.drop(oldest);
    }
  }

  drop(number: number): void {
    this.totalBytes -= this.blocks.get(number)?.length ?? 0;
    this.blocks.delete(number);
  }

  /** Does not count as a use. */
  entries(): IterableIterator<[number, Uint8Array]> {
    return this.blocks.entries();
  }
}
