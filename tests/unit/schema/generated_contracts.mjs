// Reads [contract, rows] pairs as JSON from stdin; writes what the browser client makes of each.
import { readFileSync } from 'node:fs';
import { readContract } from '../../../client-js/dist/contract/read-contract.js';
import { showBranch } from '../../../client-js/dist/contract/rows-to-trees.js';
import { spread } from '../../../client-js/dist/contract/trees-to-rows.js';
import { fieldsAt } from '../../../client-js/dist/forms/fields.js';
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

const results = [];
for (const [document, rows] of JSON.parse(readFileSync(0, 'utf8'))) {
  await loadPatternEngine(document);
  const contract = readContract(document, '');
  results.push({
    tables: Object.fromEntries([...contract.tables].map(([name, { types }]) => [name, Object.fromEntries(types)])),
    field: fieldsAt(document, 't/a/v'),
    types: typesOf(document, ''),
    rows: rows.map((tree) => writeAndRead(contract, tree)),
  });
}
process.stdout.write(JSON.stringify(results));
