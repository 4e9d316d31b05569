import { type ChildProcess, execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { eventually, freePort, spawnRedis } from '#testing';

const run = promisify(execFile);

/**
 * The reason why tests with a real Redis are skipped, or false if they can run. On a machine that checks changes, Redis
 * is required.
 */
export const skipRedis: string | false = await run('redis-server', ['--version']).then(
  () => false,
  () => {
    if (process.env['DCACHE_CI'] !== undefined)
      throw new Error('redis-server is missing; apt-get install redis-server');
    return 'redis-server is not installed';
  },
);

/** A Redis server on the loopback address. Its data survives a restart. */
export class RedisServer {
  readonly port: number;
  readonly #folder: string;
  readonly #args: readonly string[];
  #child: ChildProcess | undefined;

  private constructor(port: number, folder: string, args: readonly string[]) {
    this.port = port;
    this.#folder = folder;
    this.#args = args;
  }

  static async create(...args: readonly string[]): Promise<RedisServer> {
    const folder = await mkdtemp(join(tmpdir(), 'bcache-redis-'));
    const server = new RedisServer(await freePort(), folder, args);
    await server.start();
    return server;
  }

  async start(): Promise<void> {
    const durable = ['--appendonly', 'yes', '--appendfsync', 'always'];
    this.#child = spawnRedis(this.port, ['--dir', this.#folder, ...durable, ...this.#args]);
    await eventually('Redis answers', async () => (await this.ask('PING')) === 'PONG');
  }

  async ask(...command: readonly string[]): Promise<string> {
    const { stdout } = await run('redis-cli', ['-h', '127.0.0.1', '-p', `${this.port}`, ...command]);
    return stdout.trim();
  }

  /** Kills the server, as in a crash. */
  async kill(): Promise<void> {
    const child = this.#child;
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
    const exited = new Promise((resolve) => child.once('exit', resolve));
    child.kill('SIGKILL');
    await exited;
  }

  async remove(): Promise<void> {
    await this.kill();
    await rm(this.#folder, { recursive: true, force: true });
  }
}
