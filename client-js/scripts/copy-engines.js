/** Puts the files of the SQLite engines into dist/engine, where the bundlers of applications find them. */
import { copyFileSync, readFileSync, readdirSync, writeFileSync } from 'node:fs';

const engines = new URL('../dist/engine/', import.meta.url);
const official = new URL('dist/', import.meta.resolve('@sqlite.org/sqlite-wasm/package.json'));

copyFileSync(new URL(import.meta.resolve('sql.js/dist/sql-wasm-browser.wasm')), new URL('sql-wasm.wasm', engines));
copyFileSync(new URL('sqlite3.wasm', official), new URL('sqlite3.wasm', engines));
copyFileSync(new URL('LICENSE.md', official), new URL('sqlite-wasm-browser.LICENSE.md', engines));

// SQLite's package starts workers that Sharelite never uses. Turbopack cannot build them, and other bundlers add them to
// every application. The `browser` field of package.json therefore replaces the package with this copy without workers.
const name = readdirSync(official).find((file) => file.startsWith('sqlite3-bundler-friendly'));
let code = readFileSync(new URL(name, official), 'utf8');
for (const [pattern, replacement] of [
  [
    /const url = new URL\("sqlite3-opfs-async-proxy\.js"[^}]+new Worker\(.+/,
    'throw new Error("Sharelite has removed the OPFS worker from this copy of SQLite");',
  ],
  [/^export \{ (\w+) as \w+ \};$/m, 'export default $1;'],
]) {
  if (!pattern.test(code))
    throw new Error(`${name} no longer contains ${pattern}. Adapt scripts/copy-engines.js to this version of SQLite.`);
  code = code.replace(pattern, replacement);
}
writeFileSync(new URL('sqlite-wasm-browser.js', engines), code);
