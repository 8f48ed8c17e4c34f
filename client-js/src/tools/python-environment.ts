/** Installs the server from a wheel into a virtual environment. */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { SetupError } from './setup-error.js';

const PYTHONS = ['python3', 'python', 'py', 'python3.14', 'python3.13', 'python3.12', 'python3.11'];

/** Returns the Python of the environment in `folder`. Installs nothing if the environment already has this wheel. */
export function installServer(wheel: string, folder: string, log: (text: string) => void): string {
  const python = join(folder, process.platform === 'win32' ? 'Scripts/python.exe' : 'bin/python');
  const stamp = join(folder, 'sharelite-wheel.sha256');
  if (!existsSync(wheel))
    throw new SetupError(
      `The Sharelite server's wheel is missing: ${wheel}. Copy it there from a release, or correct \`wheel\` in Vite's configuration.`,
    );
  const hash = createHash('sha256').update(readFileSync(wheel)).digest('hex');
  if (existsSync(python) && existsSync(stamp) && readFileSync(stamp, 'utf8') === hash) return python;
  log(`Installing the Sharelite server in ${folder}. This happens once, and can take a minute ...`);
  // The installers print their progress, so that a slow download does not look like a hang.
  if (succeeds('uv', '--version')) {
    if (!existsSync(python)) run('uv', 'venv', '--allow-existing', '--python', '>=3.11', folder);
    run('uv', 'pip', 'install', '--python', python, '--reinstall-package', 'sharelite', wheel);
  } else {
    if (!succeeds(python, '-m', 'pip', '--version')) run(systemPython(), '-m', 'venv', '--clear', folder);
    run(python, '-m', 'pip', 'install', '--disable-pip-version-check', '--no-compile', '--force-reinstall', wheel);
  }
  writeFileSync(stamp, hash);
  return python;
}

function systemPython(): string {
  const found = PYTHONS.find((name) => succeeds(name, '-c', 'import sys; sys.exit(sys.version_info < (3, 11))'));
  if (found === undefined)
    throw new SetupError(
      'The Sharelite server needs Python 3.11 or later. Install Python or uv (https://docs.astral.sh/uv), then start again.',
    );
  return found;
}

function succeeds(command: string, ...args: string[]): boolean {
  return spawnSync(command, args, { stdio: 'ignore' }).status === 0;
}

function run(command: string, ...args: string[]): void {
  if (spawnSync(command, args, { stdio: 'inherit' }).status !== 0)
    throw new SetupError(
      `The Sharelite server was not installed: \`${command} ${args.join(' ')}\` failed. Fix the error above, then start again.`,
    );
}
