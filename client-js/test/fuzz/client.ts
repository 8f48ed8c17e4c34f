/** A client of the model: core, push queue, cursor. Every step must report exactly what it touched. */
import { keyText } from '../../src/capture/wire.js';
import { Core } from '../../src/core/core.js';
import { CannotApply } from '../../src/core/core-errors.js';
import type { TouchedRows, Writer } from '../../src/core/core-types.js';
import type { Db, Engine } from '../../src/engine/types.js';
import type { Push, Server } from './server.js';

export class Client {
  readonly db: Db;
  readonly core: Core;
  readonly drafts: number[] = [];
  /** Unacknowledged pushes, in order. */
  queue: Push[] = [];
  private counter = 0;
  private answersReceived = 0;

  constructor(
    readonly name: string,
    engine: Engine,
    file: Uint8Array,
    maxRebased?: number,
  ) {
    this.db = engine.open(file);
    this.core = new Core(this.db, undefined, false, maxRebased);
  }

  edit(fn: (writer: Writer) => void, missing: 'reject' | 'skip'): void {
    this.runChecked(() => {
      const edited = this.core.edit(fn);
      this.push(edited.changes, missing);
      return edited.touched;
    });
  }

  openDraft(): void {
    this.drafts.push(this.core.openDraft());
  }

  editDraft(draft: number, fn: (writer: Writer) => void): void {
    this.runChecked(() => this.core.editDraft(draft, fn).touched);
  }

  cancelDraft(draft: number): void {
    this.drafts.splice(this.drafts.indexOf(draft), 1);
    this.runChecked(() => this.core.cancelDraft(draft).touched);
  }

  saveDraft(draft: number): void {
    this.runChecked(() => {
      const edited = this.core.saveDraft(draft);
      this.drafts.splice(this.drafts.indexOf(draft), 1);
      this.push(edited.changes, 'skip');
      return edited.touched;
    });
  }

  /** Sends some of the unacknowledged pushes, oldest first; often a second time. */
  send(server: Server, count: number): void {
    this.queue.slice(0, count).forEach((push) => server.process(push));
  }

  /** Receives some more versions, with repetitions, and the responses up to there. */
  receive(server: Server, count: number, repeats: number): void {
    const upTo = Math.min(this.core.version + count, server.version);
    const commits = server.commits.slice(Math.max(0, this.core.version - 1 - repeats), upTo - 1);
    const answers = server.answers.slice(this.answersReceived).filter((answer) => answer.version <= upTo);
    this.answersReceived += answers.length;
    const mine = answers.filter((answer) => answer.id[0] === this.name).map((answer) => answer.id);
    this.runChecked(() => this.core.receive(commits, mine).touched);
    const open = new Set(this.core.pending.map(String));
    this.queue = this.queue.filter((push) => open.has(String(push.id)));
  }

  private push(changes: Push['operations'], missing: 'reject' | 'skip'): void {
    if (changes.length === 0) return;
    const id: Push['id'] = [this.name, ++this.counter];
    this.core.addPending(id, changes, { missing });
    this.queue.push({ id, operations: changes, missing });
  }

  /** Every visible change must be reported as touched; a step that fails must change nothing. */
  private runChecked(step: () => TouchedRows): void {
    const before = this.cells();
    let touched: TouchedRows = new Map();
    try {
      touched = step();
    } catch (error) {
      if (!(error instanceof CannotApply)) throw error;
    }
    const after = this.cells();
    for (const cell of new Set([...before.keys(), ...after.keys()])) {
      if (before.get(cell) !== after.get(cell) && !isTouched(touched, cell))
        throw new Error(`${cell} changed without being reported as touched`);
    }
  }

  private cells(): Map<string, string> {
    const cells = new Map<string, string>();
    for (const table of this.core.tables.values()) {
      for (const row of this.db.all(`SELECT * FROM "${table.name}"`)) {
        const key = keyText(table.key.map((column) => row[table.columns.indexOf(column)]!));
        table.columns.forEach((column, i) =>
          cells.set(JSON.stringify([table.name, key, column]), `${typeof row[i]} ${String(row[i])}`),
        );
      }
    }
    return cells;
  }
}

function isTouched(touched: TouchedRows, cell: string): boolean {
  const [table, key, column] = JSON.parse(cell) as [string, string, string];
  const columns = touched.get(table)?.get(key);
  return columns === 'row' || columns?.has(column) === true;
}
