#!/usr/bin/env node
/** The command behind `npm create sharelite`: copies a template, installs its packages and starts it. */
import { spawnSync } from 'node:child_process';
import { cpSync, existsSync, readFileSync, readdirSync, renameSync, writeFileSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { createInterface } from 'node:readline/promises';
import { parseArgs } from 'node:util';

/** The folders of each template, which are copied over `templates/shared`. */
const PARTS = {
  react: ['board', 'react'],
  vue: ['board', 'vue'],
  svelte: ['board', 'svelte'],
  plain: ['board', 'plain'],
  three: ['three'],
};
const TEMPLATES = Object.keys(PARTS);
const OPTIONS = {
  template: { type: 'string', short: 't' },
  'no-start': { type: 'boolean' },
  help: { type: 'boolean', short: 'h' },
};
const HELP = `Usage: create-sharelite [FOLDER] [OPTIONS]

  Create a collaborative editor in FOLDER, install its packages and start it.

Options:
  -t, --template NAME  react (default), vue, svelte or plain: a board of sticky notes
                       three: a 3D editor with login, projects, uploads and sharing
  --no-start           only create the files
  -h, --help           show this message`;

async function main() {
  const { values, positionals } = parseArgs({ options: OPTIONS, allowPositionals: true });
  if (values.help) return console.log(HELP);
  const [major, minor] = process.versions.node.split('.').map(Number);
  if (major < 20 || (major === 20 && minor < 19))
    throw new Error(`this is Node ${process.versions.node}. Install Node 20.19 or later.`);
  if (positionals.length > 1)
    throw new Error(
      `expected one folder, got ${positionals.join(' and ')}. With npm create, put -- before the options.`,
    );
  const folder = positionals[0] ?? (await ask('Folder', 'my-editor'));
  if (existsSync(folder) && readdirSync(folder).some((name) => name !== '.git'))
    throw new Error(`${folder} is not empty. Choose another folder.`);
  const template = values.template ?? (await ask(`Template (${TEMPLATES.join(', ')})`, 'react'));
  if (!TEMPLATES.includes(template))
    throw new Error(`there is no template '${template}'. Choose one of: ${TEMPLATES.join(', ')}.`);

  create(folder, template);
  console.log(`Created ${resolve(folder)}. To start it later, run npm install and npm run dev there.`);
  if (values['no-start']) return;
  for (const command of ['npm install --no-audit --no-fund', 'npm run dev']) {
    console.log(`Running ${command} ...`);
    // On Windows, npm is a shell script.
    const { status, signal } = spawnSync(command, { cwd: folder, stdio: 'inherit', shell: true });
    if (signal) return;
    if (status !== 0) throw new Error(`${command} failed. Fix the error above, then run it again in ${folder}.`);
  }
}

async function ask(question, fallback) {
  if (!process.stdin.isTTY) return fallback;
  const terminal = createInterface(process.stdin, process.stdout);
  const answer = await terminal.question(`${question} [${fallback}]: `);
  terminal.close();
  return answer.trim() || fallback;
}

function create(folder, template) {
  const own = (...path) => join(import.meta.dirname, ...path);
  const manifestOf = (...path) => JSON.parse(readFileSync(own(...path, 'package.json'), 'utf8'));
  if (!existsSync(own('vendor')))
    throw new Error('this copy contains no client and no server. Run make release, and use its tarball.');
  cpSync(own('vendor'), join(folder, 'vendor'), { recursive: true });
  for (const part of ['shared', ...PARTS[template]]) cpSync(own('templates', part), folder, { recursive: true });
  // npm leaves files named .gitignore out of packages.
  renameSync(join(folder, 'gitignore'), join(folder, '.gitignore'));

  const name =
    basename(resolve(folder))
      .toLowerCase()
      .match(/[a-z\d]+/g)
      ?.join('-') ?? 'my-editor';
  const manifest = { name, ...manifestOf('templates', 'shared') };
  for (const [section, entries] of Object.entries(manifestOf('templates', template)))
    Object.assign(manifest[section], entries);
  const write = (file, text) => writeFileSync(join(folder, file), text.replaceAll('{{version}}', manifestOf().version));
  write('package.json', `${JSON.stringify(manifest, null, 2)}\n`);
  write('vite.config.ts', readFileSync(join(folder, 'vite.config.ts'), 'utf8'));
  if (template === 'react')
    write('index.html', readFileSync(join(folder, 'index.html'), 'utf8').replace('main.ts', 'main.tsx'));
}

main().catch((error) => {
  console.error(`create-sharelite: ${error.message}`);
  process.exitCode = 1;
});
