/**
 * Decides how much to fetch when a block is missing: one block for random access, four when reading continues
 * sequentially, then twice as much each time.
 *
 * A query reads several places at once (an index, its table, a child table), forwards or backwards. Each is followed as
 * a head. Heads also see reads that need no fetch; otherwise, a scan through cached blocks would lose its speed.
 */
export interface ReadPlan {
  from: number;
  count: number;
}

interface Head {
  at: number;
  /** Number of blocks in its last fetch. */
  blocks: number;
}

const MAX_HEADS = 8;
/** Blocks to fetch when sequential reading is first detected. Saves two requests for each place, for about 8 KiB. */
const INITIAL_BLOCKS = 4;
/** Interior pages lie between leaf pages, so a step over a few blocks still counts as sequential. */
const MAX_STRIDE = 4;

export class ReadAhead {
  private heads: Head[] = [];

  /** `maxBlocks`: maximum number of blocks in one fetch. */
  constructor(private readonly maxBlocks: number) {}

  /** Records a read that needed no fetch. */
  recordHit(block: number): void {
    const head = this.near(block);
    if (head !== undefined) this.use(head).at = block;
  }

  /** Returns what to fetch for a missing block. The range may extend beyond either end of the file. */
  planFetch(block: number): ReadPlan {
    const head = this.near(block);
    if (head === undefined || head.at === block) {
      this.use(head ?? { at: block, blocks: 1 });
      return { from: block, count: 1 };
    }
    const forwards = block > head.at;
    head.blocks = Math.min(head.blocks === 1 ? INITIAL_BLOCKS : head.blocks * 2, this.maxBlocks);
    this.use(head).at = block;
    return { from: forwards ? block : block - head.blocks + 1, count: head.blocks };
  }

  private near(block: number): Head | undefined {
    return this.heads.find(({ at }) => Math.abs(block - at) <= MAX_STRIDE);
  }

  /** Keeps the most recently used heads. */
  private use(head: Head): Head {
    this.heads = [head, ...this.heads.filter((other) => other !== head)].slice(0, MAX_HEADS);
    return head;
  }
}
