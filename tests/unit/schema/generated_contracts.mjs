// Reads [contract, rows] pairs as JSON from stdin; writes what the browser client makes of each.
import { readFileSync } from 'node:fs';
import { createElement as h } from 'react';
import { renderToStaticMarkup } from 'react-dom/server';
import { readContract } from '../../../client-js/dist/contract/read-contract.js';
import { showBranch } from '../../../client-js/dist/contract/rows-to-trees.js';
import { spread } from '../../../client-js/dist/contract/trees-to-rows.js';
import { fieldsAt } from '../../../client-js/dist/forms/fields.js';
import { PropertyPanel } from '../../../client-js/dist/panel/index.js';
import { StoreProvider } from '../../../client-js/dist/react/index.js';
import { typesOf } from '../../../client-js/dist/tools/typescript.js';
import { loadPatternEngine } from '../../../client-js/dist/validate/patterns.js';
import { RowValidator } from '../../../client-js/dist/validate/row-validator.js';

/** The row as it is read after an insert; null if it is invalid. */
function writeAndRead(contract, tree) {
  const table = contract.tables.get('t');
  const write = { cells: new Map(), lists: [] };
  try {
    spread(table.root, tree, 'replace', write, '');
  } catch (error) {
    if (error.code === 'invalid') return null;
    throw error;
  }
  const row = table.columns.map((column) => write.cells.get(column));
  return new RowValidator(contract).errors(table, row, 'row').length > 0 ? null : showBranch(table.root, row, () => []);
}

/** The HTML of the property panel for a row, rendered as on a server. */
function panelOf(document, row) {
  const follow = () => () => undefined;
  const store = {
    contract: { document },
    status: {},
    drafts: [],
    presence: { peers: new Map() },
    get: () => row,
    canWrite: () => true,
    subscribe: follow,
    on: follow,
  };
  const html = renderToStaticMarkup(h(StoreProvider, { store }, h(PropertyPanel, { path: 't/a' })));
  return html.replace(/<style.*<\/style>/s, '');
}

const results = [];
for (const [document, rows] of JSON.parse(readFileSync(0, 'utf8'))) {
  await loadPatternEngine(document);
  const contract = readContract(document, '');
  results.push({
    tables: Object.fromEntries([...contract.tables].map(([name, { types }]) => [name, Object.fromEntries(types)])),
    field: fieldsAt(document, 't/a/v'),
    panel: panelOf(document, writeAndRead(contract, rows[0])),
    types: typesOf(document, ''),
    rows: rows.map((tree) => writeAndRead(contract, tree)),
  });
}
process.stdout.write(JSON.stringify(results));
