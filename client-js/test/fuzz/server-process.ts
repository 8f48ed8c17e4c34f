/** A real server process with its own directory and port. */
import { type ChildProcess, spawn } from 'node:child_process';
import { createHmac, randomBytes } from 'node:crypto';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const PROGRAM = process.platform === 'win32' ? 'Scripts/sharelite.exe' : 'bin/sharelite';
const INSTALLED = fileURLToPath(new URL(`../../../.venv/${PROGRAM}`, import.meta.url));
const COMMAND = process.env['SHARELITE'] ?? (existsSync(INSTALLED) ? INSTALLED : 'sharelite');
const TIMEOUT = 60_000;

export class ServerProcess {
  url = '';
  private readonly folder = mkdtempSync(join(tmpdir(), 'sharelite-'));
  private readonly data = join(this.folder, 'data');
  private readonly secret = randomBytes(32);
  private readonly extraArgs: string[] = [];
  private port = 0;
  private process: ChildProcess | undefined;
  private output = '';
  private markReady: () => void = () => undefined;
  private whenReady = new Promise<void>((resolve) => (this.markReady = resolve));

  /** `backups` enables continuous backups. */
  constructor(private readonly backups = false) {}

  /** Makes the server require tokens, and give each user a personal workspace. Call it before `start`. */
  withLogin(): this {
    const keys = join(this.folder, 'keys.json');
    const key = { kid: 'main', alg: 'HS256', secret: this.secret.toString('base64url') };
    writeFileSync(keys, JSON.stringify({ keys: [key] }), { mode: 0o600 });
    this.extraArgs.push('--keys', keys, '--personal-workspaces');
    return this;
  }

  /** Runs several shards behind a router. Call it before `start`. */
  withShards(count: number): this {
    this.extraArgs.push('--shards', String(count));
    return this;
  }

  /** Changes a limit. Call it before `start`. */
  withLimit(name: string, value: number): this {
    this.extraArgs.push('--limit', `${name}=${value}`);
    return this;
  }

  /** A token for a server `withLogin`. */
  token(sub: string, claims: object = {}): string {
    const content = [
      { alg: 'HS256', kid: 'main' },
      { sub, exp: Math.floor(Date.now() / 1000) + 3600, ...claims },
    ]
      .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
      .join('.');
    return `${content}.${createHmac('sha256', this.secret).update(content).digest('base64url')}`;
  }

  async start(): Promise<this> {
    this.port ||= await freePort();
    this.url = `http://127.0.0.1:${this.port}`;
    const backupArgs = this.backups ? ['--backup', join(this.folder, 'kept')] : [];
    const server = spawn(COMMAND, ['serve', this.data, '--port', String(this.port), ...backupArgs, ...this.extraArgs], {
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    for (const stream of [server.stdout, server.stderr])
      stream.on('data', (text) => (this.output = (this.output + String(text)).slice(-4000)));
    server.on('error', (error) => (this.output += String(error)));
    this.process = server;
    await this.waitUntilReady();
    this.markReady();
    return this;
  }

  /** kill -9. `start` restarts the server on the same port and data. */
  async kill(): Promise<void> {
    const server = this.process;
    if (server === undefined || server.exitCode !== null) return;
    this.whenReady = new Promise((resolve) => (this.markReady = resolve));
    const ended = new Promise((resolve) => server.once('exit', resolve));
    server.kill('SIGKILL');
    await ended;
    this.process = undefined;
  }

  /** Retries an idempotent request until the server is back, in case it is killed during the request. */
  async retryUntilUp<T>(requests: () => Promise<T>): Promise<T> {
    for (;;) {
      await this.whenReady;
      try {
        return await requests();
      } catch (error) {
        if (!(error instanceof TypeError && error.message === 'fetch failed')) throw error;
        await new Promise((resolve) => setTimeout(resolve, 20));
      }
    }
  }

  async stop(): Promise<void> {
    await this.kill();
    // The children of a killed server end a moment later, and Windows cannot delete their open files.
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 10 });
  }

  /** `contract`: a document, or the name of a stored one. */
  async create(name: string, contract: unknown): Promise<string> {
    return ((await this.request('POST', '/projects', { name, contract })) as { id: string }).id;
  }

  /** Sends a request below `/v1` as an administrator. Throws on an error response. */
  async request(method: string, path: string, body?: unknown): Promise<unknown> {
    const headers = new Headers(body === undefined ? {} : { 'Content-Type': 'application/json' });
    if (this.extraArgs.includes('--keys'))
      headers.set('Authorization', `Bearer ${this.token('admin', { admin: true })}`);
    const response = await fetch(`${this.url}/v1${path}`, { method, headers, body: JSON.stringify(body) });
    const text = await response.text();
    if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${text}`);
    return JSON.parse(text || 'null') as unknown;
  }

  /** The server's current rows. */
  async download(project: string): Promise<Uint8Array> {
    const response = await fetch(`${this.url}/v1/projects/${project}/db`);
    if (!response.ok) throw new Error(`download failed: ${response.status} ${await response.text()}`);
    return new Uint8Array(await response.arrayBuffer());
  }

  private async waitUntilReady(): Promise<void> {
    const deadline = Date.now() + TIMEOUT;
    while (Date.now() < deadline && this.process?.exitCode === null) {
      const isReady = await fetch(`${this.url}/readyz`).then(
        (response) => response.ok,
        () => false,
      );
      if (isReady) return;
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
    throw new Error(`the server did not start: ${this.output}`);
  }
}

function freePort(): Promise<number> {
  return new Promise((resolve) => {
    const probe = createServer().listen(0, '127.0.0.1', () => {
      const { port } = probe.address() as { port: number };
      probe.close(() => resolve(port));
    });
  });
}
