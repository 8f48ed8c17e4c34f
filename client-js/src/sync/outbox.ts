/**
 * Unanswered mutations in the order in which the user made them, also in other windows and on earlier pages. Their ids
 * and encoded bodies never change, so they can be sent again at any time, by any window. Each stays until the server has
 * answered it.
 */
import type { MutationId, Outcome, Sent } from '../api.js';
import { isSameId } from '../capture/wire.js';
import type { SharedRevision } from './revision.js';
import { UnsentTyping, type Typing } from './unsent-typing.js';
import type { Clients } from '../core/core-types.js';

/** What is needed to send a mutation again, also from another page. */
export interface StoredPush extends Typing {
  id: MutationId;
  /** The id of the project. Its name may since have been given to another project. */
  project: string;
  /** The encoded message without type and id. */
  body: string;
  /** Only the member `undo` of the body is sent. The rest is what the page predicts. */
  undo: boolean;
  /** Higher than that of every unanswered mutation that the window knew. */
  order: number;
  /** The draft that was saved with it. One record for both, so that a crash neither saves a draft twice nor reopens it. */
  draft?: SharedRevision | undefined;
}

/** Stores unanswered mutations outside of the page. */
export interface Journal {
  added(push: StoredPush): void;
  answered(outcome: Outcome): void;
}

interface Push extends StoredPush {
  /** Another window of the same user sends it, as long as that window works. */
  elsewhere: boolean;
  /** Whether it was sent on the current connection. */
  sent: boolean;
  answer(outcome: Outcome): void;
}

export class Outbox {
  private readonly pushes: Push[] = [];
  readonly typing = new UnsentTyping();
  private readonly byId = new Map<string, Push>();
  private elsewhereCount = 0;
  private counter = 0;
  /** The highest `order` of all mutations. */
  order = 0;
  /** The highest answered counter of each client. */
  private readonly clients: Map<string, number>;

  /** `client`: the id of the client that writes these mutations. */
  constructor(
    readonly client: string,
    private readonly project: string,
    private readonly journal?: Journal,
  ) {
    this.clients = new Map([[client, 0]]);
  }

  get size(): number {
    return this.pushes.length;
  }

  /** This client, and those of the user's other windows and earlier pages. */
  get own(): Clients {
    return this.clients;
  }

  /** A client of another window or an earlier page. Its commits may arrive before its mutations. */
  know(client: string): void {
    this.clients.set(client, this.clients.get(client) ?? 0);
  }

  /** All mutations, for other windows. */
  get stored(): StoredPush[] {
    return this.pushes.map(({ answer: _answer, ...push }) => push);
  }

  /** Adds mutations of earlier pages, or of other windows (`elsewhere`). Returns those that were not known, in order. */
  restore(pushes: readonly StoredPush[], elsewhere = false): StoredPush[] {
    // The commit may arrive before the message of the other window.
    const fresh = pushes.filter(({ id }) => !this.isKnown(id)).sort(byOrder);
    const isInOrder = fresh.every(({ order }) => order >= this.order);
    for (const push of fresh) {
      this.know(push.id[0]);
      this.order = Math.max(this.order, push.order);
      this.insert({ ...push, elsewhere, sent: false, answer: () => undefined });
    }
    if (!isInOrder) this.pushes.sort(byOrder);
    return fresh;
  }

  /** The mutations that other windows send. */
  get elsewhere(): MutationId[] {
    if (this.elsewhereCount === 0) return [];
    return this.pushes.filter((push) => push.elsewhere).map(({ id }) => id);
  }

  /** From now on, sends these mutations from here. Their ids keep them from taking effect twice. */
  takeOver(ids: readonly MutationId[]): void {
    for (const id of ids) {
      const push = this.find(id);
      if (push?.elsewhere) this.elsewhereCount--;
      if (push !== undefined) push.elsewhere = push.sent = false;
    }
  }

  /** `body`: the encoded message without type and id. */
  add(body: string, undo = false, more: Pick<StoredPush, 'draft' | keyof Typing> = {}): Sent {
    const id: MutationId = [this.client, ++this.counter];
    let answer!: (outcome: Outcome) => void;
    const confirmed = new Promise<Outcome>((resolve) => (answer = resolve));
    const push = { id, project: this.project, body, undo, order: ++this.order, ...more };
    this.journal?.added(push);
    this.insert({ ...push, elsewhere: false, sent: false, answer });
    return { id, confirmed };
  }

  /**
   * The next mutation to send, unless `window` mutations are already unanswered. Those of other windows are sent too if
   * one of this window follows them, because these windows may be slower.
   */
  next(window: number): { id: MutationId; text: string; first: boolean } | undefined {
    if (this.elsewhereCount === this.size) return undefined;
    const at = this.pushes.findIndex((push) => !push.sent);
    if (at < 0 || at >= window || !this.pushes.some((push, index) => index >= at && !push.elsewhere)) return undefined;
    const push = this.pushes[at]!;
    // The server keeps the order only of mutations with the same client id.
    if (at > 0 && this.pushes[at - 1]!.id[0] !== push.id[0]) return undefined;
    const first = this.pushes.find(({ id }) => id[0] === push.id[0]);
    return { id: push.id, text: encodePush(push, first!.id[1] - 1), first: at === 0 };
  }

  markSent(id: MutationId): void {
    const push = this.find(id);
    if (push !== undefined) push.sent = true;
  }

  /**
   * Marks all mutations from this one on as not sent, because the server did not process it. Without an id, marks all
   * of them.
   */
  retry(id?: MutationId): void {
    const from = id === undefined ? 0 : this.pushes.findIndex((push) => isSameId(push.id, id));
    if (from >= 0) for (const push of this.pushes.slice(from)) push.sent = false;
  }

  /** Whether a mutation is waiting or was answered. */
  isKnown(id: MutationId): boolean {
    return this.isWaiting(id) || id[1] <= this.answered(id);
  }

  isWaiting(id: MutationId): boolean {
    return this.find(id) !== undefined;
  }

  /**
   * Resolves a mutation with its result, removes it and returns it. Returns undefined if it is unknown or already
   * answered.
   */
  answer(outcome: Outcome): Readonly<Pick<Push, 'body' | 'undo'>> | undefined {
    const { id } = outcome;
    this.clients.set(id[0], Math.max(id[1], this.answered(id)));
    const push = this.find(id);
    if (push === undefined) return undefined;
    this.remove(push);
    this.journal?.answered(outcome);
    this.typing.remove(push);
    push.answer(outcome);
    return push;
  }

  /** An unanswered mutation. */
  get(id: MutationId): Readonly<StoredPush> | undefined {
    return this.find(id);
  }

  isSent(id: MutationId): boolean {
    return this.find(id)?.sent === true;
  }

  isElsewhere(id: MutationId): boolean {
    return this.find(id)?.elsewhere === true;
  }

  private insert(push: Push): void {
    this.pushes.push(push);
    this.byId.set(String(push.id), push);
    if (push.elsewhere) this.elsewhereCount++;
    this.typing.add(push);
  }

  private answered([client]: MutationId): number {
    return this.clients.get(client) ?? 0;
  }

  private find(id: MutationId): Push | undefined {
    return this.byId.get(String(id));
  }

  private remove(push: Push): void {
    this.pushes.splice(this.pushes.indexOf(push), 1);
    this.byId.delete(String(push.id));
    if (push.elsewhere) this.elsewhereCount--;
  }
}

function byOrder(one: StoredPush, other: StoredPush): number {
  return one.order - other.order;
}

/**
 * `acked`: the client has received all answers up to this counter. If the server's log lacks some of them because it
 * was restored from a backup, the server continues after them, so a mutation never needs a new id.
 */
function encodePush({ id, body, undo }: Push, acked: number): string {
  const message = undo ? JSON.stringify((JSON.parse(body) as { undo: object }).undo) : body;
  return `{"type":"push","id":${JSON.stringify(id)},"acked":${acked},${message.slice(1)}`;
}
