/** One user has several windows on a device. Each edit arrives once and in order, also if windows are killed or frozen. */
import { expect, it } from 'vitest';
import type { Store } from '../../src/api.js';
import { DeviceScenario, type Window } from '../fake/windows.js';
import { Random } from './random.js';

const LONG = process.env['SHARELITE_LONG'] !== undefined;
const ROUNDS = Number(process.env['FUZZ_WINDOWS'] ?? (LONG ? 300 : 10));
// Fixed seeds in normal runs; the long run tries new ones.
const SEED = Number(process.env['FUZZ_SEED'] ?? (LONG ? Date.now() : 1));
const STEPS = 40;

class User {
  readonly env = new DeviceScenario();
  readonly windows: Window[] = [];
  private readonly frozen: Window[] = [];
  /** The edits of the user, in order. */
  readonly edits: number[] = [];
  private offline = false;

  constructor(private readonly random: Random) {}

  async act(): Promise<void> {
    const { random, env, windows } = this;
    const action = random.below(100);
    if (windows.length === 0 || (action < 10 && windows.length < 4)) return this.open();
    const at = random.below(windows.length);
    // Closing the last window would lose the edits that exist only in its memory.
    if (action < 22 && windows.length === 1 && windows[0]!.store.status.storage === 'memory') return;
    if (action < 14) await windows.splice(at, 1)[0]!.kill();
    else if (action < 18) windows.splice(at, 1)[0]!.crash();
    else if (action < 22) this.move(windows, at, this.frozen).freeze();
    else if (action < 28) await this.toggleNetwork();
    else if (action < 32)
      env.server.commit([['u', 'annotation', ['a1'], { note: 'long'.repeat(150_000) + this.edits.length }]]);
    else if (action < 36)
      env.server.rejectionOf = () => (random.chance(0.3) ? random.pick(['unavailable', 'invalid']) : undefined);
    else if (action < 46) await env.server.clock.advance(random.below(8_000));
    else if (action < 52) env.device.capacity = env.device.capacity === Infinity ? env.device.used : Infinity;
    else if (action < 54) await env.delete(await env.copy());
    else if (action < 58 && this.frozen.length > 0) this.move(this.frozen, 0, windows).resume();
    else if (action < 64 && windows.length < 4) await this.open();
    else this.edit(windows[at]!.store);
    // A message reaches another window sooner than the user can switch to it.
    await env.settle();
  }

  async settle(): Promise<Store> {
    const { env } = this;
    env.server.rejectionOf = () => undefined;
    env.device.capacity = Infinity;
    if (this.offline) await this.toggleNetwork();
    const { store } = await env.open();
    for (let i = 0; i < 5; i++) await env.goOnline();
    return store;
  }

  /** Fails without a network if the copy was deleted. */
  private async open(): Promise<void> {
    const window = await this.env.open().catch(() => undefined);
    if (window !== undefined) this.windows.push(window);
  }

  private move(from: Window[], at: number, to: Window[]): Window {
    to.push(...from.splice(at, 1));
    return to.at(-1)!;
  }

  /** Returns the number of connections that remain. */
  async resumeAll(): Promise<number> {
    while (this.frozen.length > 0) this.move(this.frozen, 0, this.windows).resume();
    await this.env.settle();
    await this.env.goOnline();
    return this.env.server.connected.length;
  }

  private edit(store: Store): void {
    const x = this.edits.length + 1;
    this.edits.push(x);
    store.transact((t) => {
      t.insert('annotation', { id: `e${x}`, name: 'Made' });
      t.set('annotation/a1/x', x);
    });
  }

  private async toggleNetwork(): Promise<void> {
    this.offline = !this.offline;
    if (this.offline) await this.env.goOffline();
    else this.env.server.reachable = true;
  }
}

it.each(Array.from({ length: ROUNDS }, (_, round) => SEED + round))(
  'loses, repeats and reorders no edit with seed %i (B2, B11, B12, B13)',
  async (seed) => {
    const user = new User(new Random(seed));
    for (let i = 0; i < STEPS; i++) await user.act();
    const store = await user.settle();
    const { server } = user.env;
    const accepted = server.history.flatMap(({ changes }) =>
      changes.flatMap(([op, , , now]) => (op === 'u' && 'x' in now ? [now['x'] as number] : [])),
    );
    const rejected = store.rejected.list.map(
      ({ changes }) => changes.find(({ change }) => change === 'updated')!.values['x'] as number,
    );
    expect([...accepted, ...rejected].sort((a, b) => a - b)).toEqual(user.edits);
    expect(accepted).toEqual(accepted.toSorted((a, b) => a - b));
    expect(await user.resumeAll()).toBe(1);
    for (const one of [store, ...user.windows.map((window) => window.store)])
      expect([one.get('annotation/a1/x'), one.status.pending]).toEqual([accepted.at(-1) ?? 0, 0]);
  },
);
