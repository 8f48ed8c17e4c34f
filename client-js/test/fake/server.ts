/**
 * An in-process server that speaks the wire protocol (docs/protocol.md) over fake sockets. It validates a push by
 * running it on its own rows. Tests can also make it reject, stay silent, send wrong data, or disconnect.
 */
import { encodeChange, keyText, type Json } from '../../src/capture/wire.js';
import { decodeChange } from '../../src/capture/wire.js';
import { sameCell } from '../../src/capture/capture.js';
import { Core } from '../../src/core/core.js';
import { readRow } from '../../src/core/core-rows.js';
import { readContractChanges } from '../../src/core/position.js';
import type { Change, ServerCommit, Key, MutationId, Operation, Row } from '../../src/core/core-types.js';
import { readContract } from '../../src/contract/read-contract.js';
import { plan } from '../../src/undo/plan.js';
import { reverse, type StepMutation } from '../../src/undo/steps.js';
import type { Db, Engine } from '../../src/engine/types.js';
import type { Platform } from '../../src/sync/platform.js';
import { initialFile } from './file.js';
import { Clock, FakeSocket, fakePlatform, nextTask } from './platform.js';

type Message = Record<string, Json> & { type: string };
interface Peer {
  socket: FakeSocket;
  cursor: number;
  client: string;
  live: boolean;
}

export const PROJECT = 'a'.repeat(32);
const OTHER_CLIENT = 'f'.repeat(32);

export class FakeServer {
  readonly clock = new Clock();
  /** Answers requests for the states of assets. */
  findAssets = (_ids: string[]): object[] => [];
  /** Every push received, in order, whether it was accepted or not. */
  readonly pushes: Message[] = [];
  readonly received: Message[] = [];
  readonly requests: string[] = [];
  /** The log digest at every version. Clients treat any other digest as a different log. */
  digest = '0'.repeat(16);
  /** The validation errors that rejections contain. */
  errors: object[] = [];
  /** Returns the error code with which to reject a push, or undefined to run it. */
  rejectionOf: (push: Message) => string | undefined = () => undefined;
  /** Changes messages to clients, or drops them by returning undefined. */
  intercept: (text: string) => string | undefined = (text) => text;
  reachable = true;
  welcomeOverrides: Record<string, Json> = {};
  /** While true, commits and responses are held back. */
  paused = false;
  core: Core;
  private db: Db;
  private model: ReturnType<typeof readContract> | undefined;
  private readonly log: Record<string, Json>[] = [];
  /** The highest counter of each client. */
  private readonly counters = new Map<string, number>();
  private readonly outcomes = new Map<string, { version: number; code?: string; skipped?: number[] }>();
  private readonly writes: StepMutation[] = [];
  private readonly peers = new Set<Peer>();
  private readonly heldResponses: (() => void)[] = [];

  constructor(
    readonly engine: Engine,
    readonly document: object,
    private readonly project = PROJECT,
    public epoch = 'e'.repeat(32),
  ) {
    this.db = engine.open(initialFile(engine, document, this.project, this.epoch));
    this.core = new Core(this.db);
  }

  get version(): number {
    return this.core.version;
  }

  /** The client id of each open connection. */
  get connected(): string[] {
    return [...this.peers].map(({ client }) => client);
  }

  /** The response header of `/db` with the user's rights. */
  get rights(): Record<string, string> {
    return { 'sharelite-rights': JSON.stringify({ user: 'ben', role: 'editor', ...this.welcomeOverrides }) };
  }

  get platform(): Partial<Platform> {
    return fakePlatform(this.clock, { fetch: (url, init) => this.fetch(url, init), socket: () => this.connect() });
  }

  /** Commit a mutation of another client. */
  commit(operations: Operation[], overrides: Partial<ServerCommit> = {}): number {
    this.applyAndCommit(operations, { by: 'anna', id: [OTHER_CLIENT, this.version], ...overrides });
    return this.version;
  }

  sql(sql: string): void {
    const { changes } = this.core.edit((writer) => writer.sql(sql));
    this.append(changes, { by: 'anna', kind: 'sql' });
  }

  append(changes: Change[], overrides: Partial<ServerCommit>): void {
    const commit = { v: this.version + 1, kind: 'edit' as const, at: 1, changes, ...overrides };
    const types = this.core.tables;
    this.core.receive([commit]);
    this.history.push(commit);
    this.log.push({
      ...commit,
      changes: changes.map((change) => encodeChange(change, types.get(change[1])?.types ?? new Map())),
    } as never);
    this.flush();
  }

  flush(): void {
    if (this.paused) return;
    for (const peer of this.peers) this.sendCommits(peer);
    for (const answer of this.heldResponses.splice(0)) answer();
  }

  /** Send a message to all clients. */
  broadcast(message: object): void {
    for (const peer of this.peers) this.tell(peer, message);
  }

  /** Send a goodbye with its reason, then disconnect. */
  async goodbye(code: string, message: string, retryAfter: number | null = null): Promise<void> {
    this.broadcast({ type: 'goodbye', code, message, retry_after: retryAfter });
    await nextTask();
    await this.disconnectAll();
  }

  async disconnectAll(): Promise<void> {
    for (const peer of [...this.peers]) this.disconnect(peer);
    await nextTask();
  }

  /** Every commit, as decoded changes. */
  readonly history: ServerCommit[] = [];

  read(sql: string): unknown[][] {
    return this.db.all(sql);
  }

  private connect(): FakeSocket {
    const socket: FakeSocket = new FakeSocket(
      (text) => this.receive(peer, JSON.parse(text) as Message),
      () => void this.peers.delete(peer),
    );
    const peer: Peer = { socket, cursor: 0, client: '', live: false };
    setImmediate(() => {
      if (!this.reachable || !socket.open) return this.disconnect(peer);
      this.peers.add(peer);
      socket.onopen?.();
    });
    return socket;
  }

  private disconnect(peer: Peer): void {
    this.peers.delete(peer);
    peer.socket.open = false;
    setImmediate(() => peer.socket.onclose?.({ code: 1006, reason: '' }));
  }

  private receive(peer: Peer, message: Message): void {
    this.received.push(message);
    if (message.type === 'hello') return this.welcome(peer, message);
    if (message.type === 'ping') return this.tell(peer, { type: 'pong' });
    if (message.type === 'signal')
      for (const other of this.peers)
        if (other !== peer && other.live)
          this.tell(other, { ...message, from: peer.client, by: { user: 'ben', role: 'editor', can_edit: true } });
    if (message.type !== 'push') return;
    this.pushes.push(message);
    const answer = this.process(message);
    if (answer !== undefined) this.heldResponses.push(() => this.tell(peer, answer));
    this.flush();
  }

  private welcome(peer: Peer, hello: Message): void {
    for (const older of [...this.peers].filter(({ client }) => client === hello.client)) {
      this.tell(older, { type: 'goodbye', code: 'replaced' });
      setImmediate(() => this.disconnect(older));
    }
    peer.client = hello.client as string;
    peer.cursor = hello.cursor as number;
    peer.live = true;
    const { epoch, version } = this;
    this.tell(peer, {
      type: 'welcome',
      protocol: 1,
      project: this.project,
      version,
      epoch,
      contract: this.document,
      contract_hash: 'hash-1',
      snapshot: null,
      limits: { frame: 4096 },
      client: peer.client,
      user: 'ben',
      role: 'editor',
      ...this.welcomeOverrides,
    });
    this.sendCommits(peer);
  }

  private sendCommits(peer: Peer): void {
    const commits = this.log.filter((commit) => (commit.v as number) > peer.cursor);
    if (!peer.live || commits.length === 0) return;
    peer.cursor = this.version;
    this.tell(peer, { type: 'commits', commits });
  }

  private tell(peer: Peer, message: object): void {
    const { digest } = this;
    setImmediate(() => {
      const text = peer.socket.open
        ? this.intercept(
            JSON.stringify((message as { type?: string }).type === 'commits' ? { digest, ...message } : message),
          )
        : undefined;
      if (text !== undefined) peer.socket.onmessage?.({ data: text });
    });
  }

  /** Process a push once. Returns the answer, or undefined if the commit is the answer. */
  private process(push: Message): object | undefined {
    const id = push.id as unknown as MutationId;
    const recorded = this.outcomes.get(String(id));
    const code = recorded === undefined ? this.rejectionOf(push) : recorded.code;
    const { version } = recorded ?? this;
    if (code !== undefined) {
      if (!['unavailable', 'over_quota', 'out_of_order', 'foreign_client'].includes(code))
        this.record(id, { version, code });
      return { type: 'rejected', id, version, code, message: `rejected: ${code}`, errors: this.errors };
    }
    if (recorded !== undefined) return { type: this.hasCommit(id) ? 'committed' : 'no_op', id, ...recorded };
    const counter = this.counters.get(id[0]) ?? 0;
    if (id[1] <= counter) return this.reject(id, 'expired_id');
    if (id[1] > Math.max(counter, push.acked as number) + 1)
      return {
        type: 'rejected',
        id,
        version,
        code: 'out_of_order',
        message: `expected counter ${counter + 1}`,
        errors: [],
      };
    return this.run(push, id);
  }

  private hasCommit(id: MutationId): boolean {
    return this.history.some((commit) => String(commit.id) === String(id));
  }

  private run(push: Message, id: MutationId): object | undefined {
    if (push.reverts !== undefined) return this.revert(push, id);
    const before = this.version;
    const operations = ((push.changes ?? []) as Json[]).map((change) => operationOf(change as Json[]));
    const missing =
      push.missing === 'skip' ? operations.filter((operation) => operation[0] === 'u' && !this.readRow(operation)) : [];
    const skipped = missing.map((operation) => operations.indexOf(operation));
    try {
      if (!((push.expect ?? []) as Json[][]).every((item) => this.isMet(item))) return this.reject(id, 'conflict');
      this.applyAndCommit(
        operations.filter((operation) => !missing.includes(operation)),
        {
          id,
          by: 'ben',
          ...(missing.length === 0 ? {} : { skipped }),
          ...(push.tag === undefined ? {} : { tag: push.tag as string }),
        },
      );
    } catch (error) {
      return this.reject(id, 'invalid', String(error));
    }
    this.record(id, { version: this.version, skipped });
    return this.version === before ? { type: 'no_op', id, version: before, skipped } : undefined;
  }

  /** Plans with the client's code, on this server's rows. The tests in `live/` and `laws/` have the real decision. */
  private revert(push: Message, id: MutationId): object | undefined {
    const { version, contract } = this;
    const ids = push.reverts as [string, number, number][];
    const writes = this.writes.filter((write) =>
      ids.some(([client, first, last]) => write.id?.[0] === client && first <= write.id[1] && write.id[1] <= last),
    );
    const changes = reverse({ at: 0, ids, writes }, contract).filter(
      ([op, table]) => op !== 'd' || !contract.tables.get(table)?.text,
    );
    const { operations, skipped } = plan(contract, changes, this.core, new Set());
    const unreverted = skipped.map(({ change: [op, table, key, now], reason }) => ({
      reason,
      table,
      key,
      columns: op === 'u' ? Object.keys(now) : [],
    }));
    const typing = ((push.changes ?? []) as Json[][]).map(operationOf);
    try {
      this.applyAndCommit([...typing, ...operations], {
        id,
        by: 'ben',
        unreverted,
        ...(push.tag && { tag: push.tag as string }),
      });
    } catch (error) {
      return this.reject(id, 'invalid', String(error));
    }
    this.record(id, { version: this.version });
    return this.version === version ? { type: 'no_op', id, version, unreverted } : undefined;
  }

  private get contract(): ReturnType<typeof readContract> {
    const [hash, document] = this.db.get('SELECT contract_hash, contract FROM _sharelite WHERE id=2') as string[];
    if (this.model?.hash !== hash)
      this.model = readContract(JSON.parse(document!), hash!, readContractChanges(this.db));
    return this.model!;
  }

  private reject(id: MutationId, code: string, message = code): object {
    this.record(id, { version: this.version, code });
    return { type: 'rejected', id, version: this.version, code, message, errors: [] };
  }

  private record(id: MutationId, outcome: { version: number; code?: string; skipped?: number[] }): void {
    this.outcomes.set(String(id), outcome);
    this.counters.set(id[0], Math.max(id[1], this.counters.get(id[0]) ?? 0));
  }

  private readRow([, table, key]: readonly [string, string, Key, ...unknown[]]): Row | undefined {
    return readRow(this.db, this.core.tables.get(table)!, key);
  }

  private isMet([kind, table, key, cells]: Json[]): boolean {
    if (kind === 'since')
      return !this.history.some(
        ({ v, changes }) =>
          v > (cells as number) &&
          changes.some((change) => change[1] === table && keyText(change[2]) === JSON.stringify(key)),
      );
    if (kind === 'absent') return this.readRow(decodeChange(['i', table, key, {}])) === undefined;
    if (kind !== '=') throw new Error(`the fake server does not support the expectation ${String(kind)}`);
    const [, name, rowKey, expected] = decodeChange(['i', table, key, cells]) as ['i', string, Key, Row];
    const found = this.readRow(['=', name, rowKey]);
    return (
      found !== undefined &&
      Object.keys(expected).every((column) => sameCell(found[column] ?? null, expected[column] ?? null))
    );
  }

  private applyAndCommit(operations: Operation[], overrides: Partial<ServerCommit>): void {
    const { changes, moves = [] } = this.core.edit((writer) => writer.applyAll(operations));
    this.writes.push({ id: overrides.id, changes, moves, contract: this.contract });
    if (changes.length > 0) this.append(changes, overrides);
    else this.core.receive([]);
  }

  private async fetch(url: string, init: RequestInit = {}): Promise<Response> {
    const { pathname: path, searchParams } = new URL(url);
    this.requests.push(`${init.method} ${path}`);
    if (!this.reachable) throw new TypeError('fetch failed');
    if (path === `/v1/projects/${this.project}/db`)
      return new Response(this.core.exportConfirmed().slice().buffer, { headers: this.rights });
    if (path === `/v1/projects/${this.project}/contract`) {
      const [hash] = this.db.get('SELECT contract_hash FROM _sharelite WHERE id=2')!;
      return Response.json({ hash, epoch: this.epoch, changes: readContractChanges(this.db) });
    }
    if (path === `/v1/projects/${this.project}/assets`)
      return Response.json({ assets: this.findAssets(searchParams.get('ids')!.split(',')) });
    if (path === '/v1/me') return new Response(this.rights['sharelite-rights']);
    if (path === '/v1/workspaces/default/projects' && init.method === 'GET')
      return Response.json({
        projects: [{ id: this.project, name: 'My scene' }].filter(
          ({ name }) => name.toLowerCase() === searchParams.get('name')?.toLowerCase(),
        ),
      });
    if (path === `/v1/projects/${this.project}/mutations`)
      return this.postMutation(JSON.parse(init.body as string) as Message);
    return Response.json(
      { error: { code: 'not_found', message: `there is nothing at ${path}`, errors: [] } },
      { status: 404 },
    );
  }

  private postMutation(push: Message): Response {
    this.pushes.push(push);
    const rejection = this.process(push) as { type: string; code: string; message: string } | undefined;
    this.flush();
    if (rejection?.type === 'rejected')
      return Response.json(
        { error: { code: rejection.code, message: rejection.message, errors: [] }, version: this.version },
        { status: 422 },
      );
    return Response.json({ version: this.version, changed: this.hasCommit(push.id as unknown as MutationId) });
  }
}

function operationOf(change: Json[]): Operation {
  const [op, table, key, now] = change;
  if (op === 'd') return ['d', table as string, decodeChange(['d', table, key, null, {}])[2]];
  return decodeChange(op === 'u' ? ['u', table, key, now, {}] : ['i', table, key, now]).map((part, at) =>
    at === 0 ? op : part,
  ) as Operation;
}
