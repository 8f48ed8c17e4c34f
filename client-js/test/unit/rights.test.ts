/** Partial edit rights, with the test vectors of the server (tests/http/test_edit_rights.py). */
import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import type { Store, Transaction, Value } from '../../src/api.js';
import { quoted } from '../../src/capture/quote-sql.js';
import type { Operation } from '../../src/core/core-types.js';
import { bindForm } from '../../src/formily/index.js';
import { bindField } from '../../src/forms/bind-field.js';
import { openStoreOn } from '../../src/store/open-store.js';
import { ENGINES } from '../engines.js';
import { FakeServer } from '../fake/server.js';
import { waitForIdle, connectStore } from '../fake/store.js';

type RowChange = ['i' | 'u' | 'd', string, string[], Record<string, Value>?];
interface Case {
  user: string;
  changes: RowChange[];
  outside: [table: string, pointer: string | null] | null;
}
interface Vectors {
  contract: object;
  rows: Operation[];
  edits: Record<string, string[]>;
  cases: Case[];
}

const VECTORS = JSON.parse(
  readFileSync(new URL('../../../tests/vectors/edits.json', import.meta.url), 'utf8'),
) as Vectors;
const KEYS: Record<string, string[]> = { 'comment.marks': ['_parent.id', '_id'], seat: ['user'] };

/** Writes through SQL, so that the store adds nothing of its own. */
function write(t: Transaction, [op, table, key, cells = {}]: RowChange): void {
  const keys = KEYS[table] ?? ['id'];
  const names = op === 'i' ? [...keys, ...Object.keys(cells)] : Object.keys(cells);
  const where = `WHERE ${keys.map((column) => `${quoted(column)}=?`).join(' AND ')}`;
  if (op === 'i')
    t.sql(`INSERT INTO ${quoted(table)}(${names.map(quoted).join()}) VALUES(${names.map(() => '?').join()})`, [
      ...key,
      ...Object.values(cells),
    ]);
  else if (op === 'd') t.sql(`DELETE FROM ${quoted(table)} ${where}`, key);
  else
    t.sql(`UPDATE ${quoted(table)} SET ${names.map((column) => `${quoted(column)}=?`).join()} ${where}`, [
      ...Object.values(cells),
      ...key,
    ]);
}

describe.each(ENGINES)('edit rights of a reader on $name', (engine) => {
  async function storeOf(
    user: string,
    welcome: object = { role: 'reader', edits: VECTORS.edits[user] ?? [] },
  ): Promise<{ server: FakeServer; store: Store }> {
    const server = new FakeServer(engine, VECTORS.contract);
    server.commit(VECTORS.rows);
    server.welcomeOverrides = { user, ...welcome };
    return { server, store: await connectStore(server) };
  }

  it.each(VECTORS.cases.map((one) => ({ ...one, name: `${one.user} ${JSON.stringify(one.changes)}` })))(
    '$name (P6, P7)',
    async ({ user, changes, outside }) => {
      const { server, store } = await storeOf(user);
      const writeAll = (): unknown => store.transact((t) => changes.forEach((change) => write(t, change)));
      const sent = outside === null;
      if (sent) writeAll();
      else expect(writeAll).toThrow(expect.objectContaining({ code: 'forbidden' }));
      expect(server.pushes.length).toBe(sent ? 1 : 0);
    },
  );

  it('are reported for each path, and forms show them (S4, G4)', async () => {
    const { store } = await storeOf('eva');
    const writable = [
      'wall/w/finish/color',
      'wall/w/finish',
      'comment',
      'comment/e',
      'comment/e/text',
      'comment/e/marks',
      'seat',
    ];
    const readOnly = ['wall', 'wall/w', 'wall/w/height', 'comment/k', 'comment/k/text', 'comment/k/marks'];
    expect([writable, readOnly].map((paths) => paths.map((path) => store.canWrite(path)))).toEqual([
      writable.map(() => true),
      readOnly.map(() => false),
    ]);
    expect([store.canWrite(), store.status.edits]).toEqual([true, VECTORS.edits.eva]);
    expect(['comment/e/text', 'comment/k/text'].map((path) => bindField(store, path).get().readOnly)).toEqual([
      false,
      true,
    ]);
  });

  it('cover nothing for a plain reader, and everything for an editor (P6)', async () => {
    const { store: reader } = await storeOf('rita');
    expect([reader.canWrite(), reader.canWrite('comment')]).toEqual([false, false]);
    expect(() => reader.set('comment/e/text', 'x')).toThrow('this requires the role editor');
    const { store: editor } = await storeOf('ed', { role: 'editor', edits: [] });
    expect([editor.canWrite(), editor.canWrite('wall/w')]).toEqual([true, true]);
    editor.close();
    expect(editor.canWrite()).toBe(false);
  });

  it('change with a new token (S4)', async () => {
    const { server, store } = await storeOf('rita');
    const seen: unknown[] = [];
    store.on('status', ({ edits }) => seen.push(edits));
    server.broadcast({ type: 'rights', role: 'reader', edits: ['comment'] });
    await waitForIdle();
    expect([seen.at(-1), store.canWrite('comment/k')]).toEqual([['comment'], true]);
    server.broadcast({ type: 'rights', role: 'editor', edits: [] });
    await waitForIdle();
    expect(store.canWrite('wall')).toBe(true);
  });

  it('are known before `welcome`, and apply to drafts and their forms (S4, G4)', async () => {
    const { server, store } = await storeOf('eva');
    const early = await openStoreOn(
      { url: 'http://fake', project: store.project, engine: engine.name },
      server.platform,
    );
    expect([early.status.connection, early.status.user, early.canWrite('wall')]).toEqual(['connecting', 'eva', false]);
    const draft = store.draft('comment/k');
    draft.set('comment/k/text', 'not hers');
    expect(draft.errors).toMatchObject([
      { code: 'forbidden', path: 'comment/k/text', message: 'in comment.text you may write only where author is eva' },
    ]);
    draft.cancel();
    const { form } = bindForm(store, 'wall/w');
    const [height, color] = [
      form.createField({ name: 'height' }),
      form.createField({ name: 'color', basePath: 'finish' }),
    ];
    for (const field of [height, color]) field.onMount();
    expect([height.pattern, color.pattern]).toEqual(['readOnly', 'editable']);
    server.broadcast({ type: 'rights', role: 'editor', edits: [] });
    await waitForIdle();
    expect([height.pattern, color.pattern]).toEqual(['editable', 'editable']);
  });
});
