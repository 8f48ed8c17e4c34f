/** Shared text on the real server. The tests run concurrently, because they mostly wait for compaction. */
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import * as Y from 'yjs';
import { bindField, createHistory, createUndoManager, showPastVersion } from '../../src/index.js';
import { timers } from '../../src/sync/platform.js';
import { openText, watchTexts, type SharedText, type TextOptions } from '../../src/text/index.js';
import { typesOf } from '../../src/tools/typescript.js';
import { FakeDevice } from '../fake/device.js';
import { Random } from '../fuzz/random.js';
import { ServerProcess } from '../fuzz/server-process.js';
import { User } from './user.js';

const SEEDS = process.env['SHARELITE_LONG'] ? 10 : 1;
const BODY = 'note/n/body';

function contract(sql: object = { sharedText: 'plain' }, name = 'body'): Record<string, unknown> {
  const properties = { id: { type: 'string' }, [name]: { type: 'string', 'x-sql': sql } };
  return { type: 'object', properties: { note: { type: 'array', items: { type: 'object', properties } } } };
}

class Writer extends User {
  text!: SharedText;
  /** All documents that the editor has had. */
  readonly docs: Y.Doc[] = [];

  edit(options: TextOptions = {}): this {
    this.text = openText(this.store, BODY, options);
    this.text.bind((doc) => {
      this.docs.push(doc);
      return () => undefined;
    });
    return this;
  }

  /** The content of the rejected edits. */
  get rejectedEdits(): unknown[] {
    return this.store.rejected.list.map(({ reason, changes }) => [reason.code, changes[0]!.values]);
  }

  get content(): Y.Text {
    return this.docs.at(-1)!.getText('text');
  }
}

/** A page that calls `watchTexts`, but opens its text only later. */
class Watcher extends Writer {
  protected override onOpen(): void {
    watchTexts(this.store);
  }
}

const server = new ServerProcess();
const users: User[] = [];
beforeAll(() => server.start());
afterAll(() => {
  for (const { store } of users) store.close();
  return server.stop();
});

async function join(project: string, device?: FakeDevice, Page = Writer): Promise<Writer> {
  const user = await new Page().open(server.url, project, device);
  users.push(user);
  return user.edit();
}

let count = 0;
async function createNote(
  body: string,
  sql?: object,
): Promise<{ ada: Writer; bob: Writer; project: string; name: string }> {
  const name = `notes${count++}`;
  await server.request('PUT', `/contracts/${name}`, contract(sql));
  const project = await server.create(name, name);
  await server.request('POST', `/projects/${project}/mutations`, { changes: [['i', 'note', ['n'], { body }]] });
  return { ada: await join(project), bob: await join(project), project, name };
}

const eventually = (check: () => unknown): Promise<unknown> => vi.waitFor(check, { timeout: 90_000 });

/** Waits until the editors and the property have this text. */
function expectText(value: string, ...writers: Writer[]): Promise<unknown> {
  return eventually(() =>
    writers.forEach(({ text, store }) =>
      expect([text.value, store.get(BODY), store.status.pending]).toEqual([value, value, 0]),
    ),
  );
}

describe.concurrent('a shared text', { timeout: 300_000 }, () => {
  it.each(Array.from({ length: SEEDS }, (_, seed) => seed))(
    'keeps every letter through reconnects and compaction, seed %s (Y1, Y2)',
    async (seed) => {
      const random = new Random(seed);
      const { ada, bob, project } = await createNote('start');
      const writers = [ada, bob, await join(project)];
      const letters = new Set<string>();
      for (let step = 1; step <= 240; step++) {
        const writer = random.pick(writers);
        const shown = [...writer.text.value];
        const at = random.below(shown.length + 1);
        const letter = String.fromCodePoint(random.pick([0x4e00, 0x1f400]) + step);
        if (random.chance(0.3) && letters.delete(shown[at]!)) {
          shown.splice(at, 1);
        } else {
          shown.splice(at, 0, letter);
          letters.add(letter);
        }
        writer.text.set(shown.join(''));
        if (random.chance(0.2)) await (random.chance(0.4) ? writer.disconnect() : writer.connect());
        if (step % 100 === 0)
          await ada.connect().then(() => eventually(() => expect(ada.store.get(BODY)).toBe(ada.text.value)));
      }
      for (const writer of [...writers, ada])
        await writer.connect(Math.max(...writers.map(({ store }) => store.status.version)));
      expect([...ada.text.value].sort()).toEqual([...'start', ...letters].sort());
      await expectText(ada.text.value, ...writers, await join(project));
      expect(writers.map(({ docs, store }) => [docs.length, store.rejected.list])).toEqual(writers.map(() => [1, []]));
    },
  );

  it('merges a written value with offline typing (Y3)', async () => {
    const { ada, bob } = await createNote('one');
    await ada.disconnect();
    ada.content.insert(0, 'zero ');
    await bob.store.set(BODY, 'one two').confirmed;
    expect(bob.text.value).toBe('one two');
    await ada.connect();
    await expectText('zero one two', ada, bob);
  });

  it.each(['plain', 'rich'])(
    'shows a first value once if both the server and the page import it, %s (Y1)',
    async (sharedText) => {
      const { ada, bob } = await createNote('一\n\ntwo', { sharedText });
      await ada.store.transact((t) => t.sql(`INSERT INTO "note.body._updates" VALUES ('n', 'empty', x'0000', NULL)`))
        .confirmed;
      await eventually(async () =>
        expect(await bob.store.query('SELECT compacted FROM "note.body._updates"')).toEqual([{ compacted: 1 }]),
      );
      const [stored] = await bob.store.query('SELECT data FROM "note.body._updates"');
      expect(stored!.data).toEqual(Y.encodeStateAsUpdate(bob.docs[0]!));
    },
  );

  it('stays in a draft until that is saved (Z2)', async () => {
    const { ada, bob } = await createNote('one');
    const [outside, draft] = [ada.text, ada.store.draft(BODY)];
    ada.edit({ draft }).content.insert(3, ' two');
    bob.content.insert(0, 'zero ');
    await expectText('zero one', bob);
    await eventually(() => expect([ada.text.value, outside.value]).toEqual(['zero one two', 'zero one']));
    expect([draft.changes, draft.conflicts]).toEqual([[BODY], []]);
    expect(bindField(ada.store, BODY, { draft }).get()).toMatchObject({ drafted: true, node: { sharedText: 'plain' } });
    draft.save();
    await expectText('zero one two', ada, bob);
  });

  it.each(['cancel', 'revert'] as const)('discards the typing of a draft after %s (Z2)', async (end) => {
    const { ada, bob } = await createNote('one');
    const draft = ada.store.draft();
    ada.edit({ draft }).text.set('only');
    draft[end]();
    expect([ada.text.value, ada.store.rejected.list]).toEqual(['one', []]);
    ada.content.insert(3, '!');
    if (draft.open) draft.save();
    await expectText('one!', ada, bob);
  });

  it('undoes and redoes only local typing, also after compaction (Z3)', async () => {
    const { ada, bob } = await createNote('one');
    const undo = createUndoManager(ada.store, { captureTimeout: Infinity });
    for (const letter of ' two') ada.content.insert(ada.content.length, letter);
    undo.stopCapturing();
    ada.content.delete(1, 4);
    bob.content.insert(0, '>');
    await expectText('>owo', ada, bob);
    expect(undo.undo()).toMatchObject({ done: true, paths: [BODY], skipped: [] });
    expect([ada.text.value, undo.undo().skipped, ada.text.value]).toEqual(['>one two', [], '>one']);
    await expectText('>one', ada, bob);
    expect([undo.redo().skipped, ada.text.value, undo.redo().skipped, ada.text.value]).toEqual([
      [],
      '>one two',
      [],
      '>owo',
    ]);
  });

  it('keeps a paragraph that another user has typed into when its insertion is undone (Z3)', async () => {
    const { ada, bob } = await createNote('', { sharedText: 'rich' });
    const undo = createUndoManager(ada.store);
    ada.text.set('one\ntwo');
    await expectText('one\ntwo', ada, bob);
    ((bob.docs[0]!.getXmlFragment('default').get(0) as Y.XmlElement).get(0) as Y.XmlText).insert(3, '!');
    await eventually(() => expect(ada.text.value).toBe('one!\ntwo'));
    undo.undo();
    await expectText('!', ada, bob);
  });

  it('lets undo remove and restore its row (Z3)', async () => {
    const { ada, bob } = await createNote('old');
    ada.text.set('older');
    const undo = createUndoManager(ada.store);
    ada.store.transact((t) => t.delete('note/n'));
    expect([ada.text.readOnly, ada.store.rejected.list]).toEqual([true, []]);
    ada.store.upsert('note/n', {});
    ada.text.set('new');
    await expectText('new', ada, bob);
    while (undo.canUndo) expect(undo.undo().skipped).toEqual([]);
    await expectText('older', ada, bob);
    while (undo.canRedo) expect(undo.redo().skipped).toEqual([]);
    await expectText('new', ada, bob);
  });

  it('follows a rollback, and lists offline typing that no longer applies (Z1)', async () => {
    const { ada, bob, project } = await createNote('one');
    const to = ada.store.status.version;
    bob.text.set('one two');
    await expectText('one two', ada, bob);
    await ada.disconnect();
    ada.text.set('one two three');
    const { version } = (await server.request('POST', `/projects/${project}/rollback`, { to })) as { version: number };
    await ada.connect(version);
    await bob.connect(ada.store.status.version);
    expect([ada.text.value, bob.text.value]).toEqual(['one', 'one']);
    expect(ada.store.rejected.list.map(({ changes }) => changes[0]!.values)).toEqual([{ body: 'one two three' }]);
    ada.text.set('one!');
    await expectText('one!', ada, bob);
  });

  it('lists the text if its row was deleted while offline (Z1)', async () => {
    const { ada, bob } = await createNote('one');
    await ada.disconnect();
    ada.text.set('one two');
    ada.text.close();
    await bob.store.transact((t) => t.delete('note/n')).confirmed;
    await ada.connect();
    expect(ada.rejectedEdits).toEqual([['not_found', { body: 'one two' }]]);
  });

  it.each([{}, { sharedText: 'rich' }])(
    'becomes read-only and lists offline typing if the contract changes it to %o (Z1)',
    async (sql) => {
      const { ada, name } = await createNote('one');
      await ada.disconnect();
      ada.text.set('one two');
      await server.request('PUT', `/contracts/${name}`, contract(sql));
      await ada.connect();
      expect([ada.text.value, ada.text.readOnly, ada.rejectedEdits]).toEqual([
        'one',
        true,
        [['contract_changed', { body: 'one two' }]],
      ]);
      await ada.store.rejected.retry(ada.store.rejected.list[0]!.id).confirmed;
      expect(ada.store.get(BODY)).toBe('one two');
    },
  );

  it('shows a past version', async () => {
    const { ada, project } = await createNote('one');
    ada.text.set('one two');
    await expectText('one two', ada);
    const { version } = ada.store.status;
    ada.text.set('three');
    await expectText('three', ada);
    const past = await showPastVersion(ada.store, createHistory({ url: server.url, project }), version);
    expect([ada.text.value, ada.text.readOnly]).toEqual(['one two', true]);
    past.stop();
    expect([ada.text.value, ada.text.readOnly, ada.rejectedEdits]).toEqual(['three', false, []]);
  });

  it('can be declared and renamed while pages are open (C11, S17)', async () => {
    const { ada, bob, name } = await createNote('one', {});
    expect(ada.text.readOnly).toBe(true);
    await server.request('PUT', `/contracts/${name}`, contract());
    await expectText('one', ada, bob);
    const undo = createUndoManager(ada.store);
    await ada.disconnect();
    ada.text.set('one two');
    await server.request('PUT', `/contracts/${name}`, contract({ sharedText: 'plain', renamedFrom: 'body' }, 'words'));
    await ada.connect();
    await expectText('one two', ada, bob);
    expect([undo.undo().paths, ada.text.value]).toEqual([['note/n/words'], 'one']);
  });

  it('skips an invalid update (Y6)', async () => {
    const { ada, bob } = await createNote('one');
    ada.store.transact((t) => t.sql(`INSERT INTO "note.body._updates" VALUES ('n', 'bad', x'ffff', NULL)`));
    ada.content.insert(3, '!');
    await expectText('one!', ada, bob);
  });

  it('has the types of a string (Y2)', () => {
    const [shared, plain] = [contract(), contract({})].map((document) =>
      typesOf(document, 'notes').split('\n').slice(1),
    );
    expect(shared).toEqual(plain);
  });
});

describe.concurrent('a shared text with `device`', { timeout: 300_000 }, () => {
  /** Two windows have taken turns typing while offline. `to`: the version with the text `one`. */
  async function typeOffline(): Promise<{
    windows: Writer[];
    bob: Writer;
    project: string;
    device: FakeDevice;
    to: number;
  }> {
    const { bob, project } = await createNote('one');
    const [device, to] = [new FakeDevice(timers), bob.store.status.version];
    bob.text.set('one two');
    const windows = [await join(project, device), await join(project, device)];
    await expectText('one two', bob, ...windows);
    await Promise.all(windows.map((window) => window.disconnect()));
    for (const [at, letter] of [...' three'].entries()) {
      const { text } = windows[at % 2]!;
      text.set(text.value + letter);
      await eventually(() => expect(windows[1 - (at % 2)]!.text.value).toBe(text.value));
    }
    return { windows, bob, project, device, to };
  }

  async function close(windows: Writer[], device: FakeDevice): Promise<void> {
    for (const { store } of windows) store.close();
    await eventually(() => expect(device.held.locks).toBe(0));
  }

  it('merges the typing of closed windows with that of others (Y1)', async () => {
    const { windows, bob, project, device } = await typeOffline();
    await close(windows, device);
    bob.content.insert(0, 'zero ');
    const next = await join(project, device);
    await expectText('zero one two three', next, bob);
    expect(next.rejectedEdits).toEqual([]);
  });

  it('lists the text once for all windows if its row was deleted (Z1)', async () => {
    const { windows, bob } = await typeOffline();
    await bob.store.transact((t) => t.delete('note/n')).confirmed;
    await Promise.all(windows.map((window) => window.connect()));
    await eventually(() =>
      windows.forEach(({ rejectedEdits }) => expect(rejectedEdits).toEqual([['not_found', { body: 'one two three' }]])),
    );
  });

  it('lists typing from before a reload that a rollback has cut off (Z1)', async () => {
    const { windows, project, device, to } = await typeOffline();
    await close(windows, device);
    await server.request('POST', `/projects/${project}/rollback`, { to });
    const next = await join(project, device, Watcher);
    expect([next.text.value, next.rejectedEdits]).toEqual(['one', [['text_reset', { body: 'one two three' }]]]);
    next.store.rejected.retry(next.store.rejected.list[0]!.id);
    await expectText('one two three', next);
  });

  it('lists typing that was rejected before any text was opened (Z1)', async () => {
    const { windows, bob, project, device } = await typeOffline();
    await close(windows, device);
    await bob.store.transact((t) => t.delete('note/n')).confirmed;
    expect((await join(project, device)).rejectedEdits).toEqual([['not_found', { body: 'one two three' }]]);
  });
});
