/** A row that is being entered. It is not in a draft, because a row cannot exist before it has its key. */
import type { Tree } from '../api.js';
import { quoted } from '../capture/quote-sql.js';
import type { Branch, Leaf, Table } from '../contract/model.js';
import { where } from '../contract/read-statements.js';
import { isObject, pointerOf } from '../contract/trees-to-rows.js';
import { StoreError } from '../errors.js';
import { KEY_GENERATORS } from '../forms/key-generators.js';
import { insertsOf } from '../on-demand/planned-edits.js';
import { columnSegments } from '../paths/build-paths.js';
import { valueAt } from '../paths/list-position.js';
import type { ListPlace } from '../paths/place.js';
import { sqlOf } from '../contract/contract-schema.js';
import { defaultOf, type LayoutPart } from './layout.js';
import { GENERAL, INPUT_ERROR, type PanelSession } from './panel-session.js';
import { isWithin, pathOf, valueIn, type Gesture, type Rows } from './rows.js';

export class NewRow implements Rows {
  readonly isNew = true;
  readonly paths: readonly [string];
  private tree: Tree = {};
  private inserted: string | undefined;

  constructor(
    readonly session: PanelSession,
    private readonly list: ListPlace,
  ) {
    // Keys are percent-encoded, so no row has this path.
    this.paths = [`${list.path}/+`];
    const { table } = list;
    const { rules, user } = session.store.status;
    for (const leaf of requiredLeaves(table.root))
      if (leaf.kinds.size === 1 && leaf.kinds.has('boolean')) this.put(leaf.column.split('.'), false);
    // A rule such as `"write": {"author": "$user"}` allows only rows that name the user.
    for (const test of rules?.[table.name]?.write[0] ?? [])
      if ('in' in test && test.in.length === 1 && String(test.in[0]) === user)
        this.put(test.column.split('.'), test.in[0]!);
  }

  get table(): Table {
    return this.list.table;
  }

  /** Whether the row can be inserted without any input. */
  get isComplete(): boolean {
    const { table } = this.list;
    const isKnown = (leaf: Leaf): boolean =>
      leaf === opaqueKey(table) || leaf.column === table.order || valueAt(this.tree, leaf.column) !== undefined;
    const keys = table.root.leaves.filter(({ column }) => table.own.includes(column));
    return (
      [...keys, ...requiredLeaves(table.root)].every(isKnown) && table.children.every((list) => !list.table.minimum)
    );
  }

  values(part: LayoutPart): (Tree | undefined)[] {
    const value = valueIn(this.tree, part.names);
    if (part.kind !== 'property') return [value];
    return [value === undefined ? defaultOf(part) : (value ?? part.leaf.default ?? null)];
  }

  canWrite(): boolean {
    return !this.session.readOnly;
  }

  begin(part: LayoutPart): Gesture {
    const path = pathOf(this, part);
    const before = valueIn(this.tree, part.names);
    const [shown] = this.values(part);
    const restore = (): void => this.session.run(path, () => this.put(part.names, before));
    return {
      set: (update) =>
        this.session.run(path, () => {
          const value = update(shown);
          this.session.setProblem(path, undefined);
          this.put(part.names, value ?? (part.kind === 'property' && part.leaf.nullable ? null : undefined));
        }),
      restore,
      cancel: restore,
      end: () => undefined,
    };
  }

  /** Returns the path of the row, or undefined if its fields show why it is invalid. Otherwise rejects with StoreError. */
  async insert(): Promise<string | undefined> {
    const { session, list } = this;
    if (this.problems.some((path) => session.problems.get(path)!.code === INPUT_ERROR)) return undefined;
    this.clearProblems();
    session.setProblem(GENERAL, undefined);
    const key = generatedKey(list.table);
    const tree =
      key && (valueAt(this.tree, key.column) ?? '') === ''
        ? withValue(this.tree, key.column.split('.'), await this.newKey(key))
        : this.tree;
    await session.options.onDemand?.prepare(insertsOf(list.table, list.parent, tree));
    // A double click asks again while the first call waits.
    if (this.inserted !== undefined) return this.inserted;
    try {
      let path = '';
      session.transact((t) => {
        path = t.insert(list.path, tree as never);
      });
      this.inserted = path;
    } catch (error) {
      if (error instanceof StoreError) this.showErrors(error);
      if (this.problems.length === 0) throw error;
    }
    return this.inserted;
  }

  private get problems(): string[] {
    return [...this.session.problems.keys()].filter((path) => isWithin(path, this.paths[0]));
  }

  clearProblems(): void {
    for (const path of this.problems) this.session.setProblem(path, undefined);
  }

  private showErrors({ code, errors }: StoreError): void {
    const { table } = this.list;
    for (const { message, pointer, table: name } of errors) {
      const leaf = table.root.leaves.find(({ column }) => pointer === pointerOf(column));
      if (leaf && (name ?? table.name) === table.name)
        this.session.setProblem([...this.paths, ...columnSegments(leaf.column)].join('/'), { code, message });
    }
  }

  private async newKey(leaf: Leaf): Promise<Tree> {
    if (leaf.type !== 'INTEGER') return KEY_GENERATORS.get(leaf.schema.format)!();
    const { table, parent } = this.list;
    const sql = `SELECT coalesce(max(${quoted(leaf.column)}), 0) + 1 AS next FROM ${quoted(table.name)} WHERE ${where(table, parent.length)}`;
    // The server does not know the rows of a draft.
    const [[stored] = []] = await this.session.query(sql, parent);
    const [local] = await this.session.store.query(sql, parent);
    return Math.max(Number(local!.next), Number(stored));
  }

  private put(names: readonly string[], value: Tree | undefined): void {
    this.tree = withValue(this.tree, names, value);
  }
}

function withValue(tree: Tree | undefined, [name, ...rest]: readonly string[], value: Tree | undefined): Tree {
  const { [name!]: old, ...others } = isObject(tree) ? tree : ({} as Record<string, Tree>);
  const inner = rest.length > 0 ? withValue(old, rest, value) : value;
  const isEmpty = inner === undefined || (rest.length > 0 && Object.keys(inner!).length === 0);
  return isEmpty ? others : { ...others, [name!]: inner };
}

/** The properties that every row needs and that have no default. */
function requiredLeaves({ properties }: Branch): Leaf[] {
  return [...properties.values()].flatMap((node) => {
    if (node.kind === 'branch') return node.sparse ? [] : requiredLeaves(node);
    return node.kind === 'leaf' && node.required && !node.nullable && node.default === undefined ? [node] : [];
  });
}

/** The key property, if the panel can choose its value. No random text is a date or an e-mail address. */
export function generatedKey({ own, root }: Table): Leaf | undefined {
  const leaf = own.length === 1 ? root.leaves.find(({ column }) => column === own[0]) : undefined;
  if (leaf === undefined || sqlOf(leaf.schema).references) return undefined;
  return leaf.type === 'INTEGER' || KEY_GENERATORS.has(leaf.schema.format) ? leaf : undefined;
}

/** A generated key that means nothing to the user, unlike one called `town`. A list does not ask for it. */
export function opaqueKey(table: Table): Leaf | undefined {
  const key = generatedKey(table);
  return key && (/(^|_)(uu)?id$|Id$/.test(key.name) || key.schema.readOnly || key.schema.format) ? key : undefined;
}
