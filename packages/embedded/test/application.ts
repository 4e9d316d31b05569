import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { embeddedModule, eventually } from '@dcache/testing';
import { Redis } from 'ioredis';
import type { EmbeddedOptions } from '#src/options.js';

const entry = JSON.stringify(embeddedModule);

/** A process that embeds a node, and has no handler for signals unless `code` adds one. */
export class Application {
  /** Resolves with the signal that has ended the process, or else with its exit code. */
  readonly ended: Promise<string | number>;
  /** Its output, with the log of its node and the code of each error. */
  output = '';
  readonly #child: ChildProcess;

  /** `moreOptions` is the source of options that are no JSON. `flags` are for Node.js. */
  constructor(t: TestContext, options: EmbeddedOptions, code = '', moreOptions = '', flags: readonly string[] = []) {
    const source = `
      const say = (_, message) => console.log(message);
      const logger = { debug() {}, info: say, warn: say, error: say };
      const fail = (error) => { console.log('error', error.code, error.message); process.exit(3); };
      const redis = await (await import(${entry})).embedRedis({ ...${JSON.stringify(options)}, logger, ${moreOptions} }).catch(fail);
      redis.on('error', fail);
      process.on('message', () => redis.stop().then(() => process.exit()));
      ${code}
      console.log('ready at', redis.url);`;
    const { OVERWRITE_REUSED_MEMORY, NODE_COMPILE_CACHE } = process.env;
    // A node in memory may save its data in the temporary folder.
    const env = {
      TMPDIR: mkdtempSync(join(tmpdir(), 'dcache-application-')),
      OVERWRITE_REUSED_MEMORY,
      NODE_COMPILE_CACHE,
    };
    const child = spawn(process.execPath, [...flags, '--input-type=module', '-e', source], {
      env,
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
    });
    this.#child = child;
    for (const stream of [child.stdout!, child.stderr!]) stream.on('data', (text) => (this.output += text));
    this.ended = new Promise((resolve) => child.once('close', (exitCode, signal) => resolve(signal ?? exitCode!)));
    t.after(async () => {
      await this.signal('SIGKILL');
      rmSync(env.TMPDIR, { recursive: true, force: true });
    });
  }

  /** Resolves with `redis.url`. */
  async ready(): Promise<string> {
    const url = (): string | undefined => /^ready at (\S+)\n/m.exec(this.output)?.[1];
    await eventually('an instance is ready', () => url() !== undefined).catch((error: Error) => {
      throw new Error(`${error.message}; its output:\n${this.output.slice(-2_000)}`);
    });
    return url()!;
  }

  /** Runs one command on a new connection. */
  async call(name: string, ...args: string[]): Promise<unknown> {
    const client = new Redis(await this.ready(), { enableReadyCheck: false, maxRetriesPerRequest: 0 });
    return client
      .on('error', () => {})
      .call(name, ...args)
      .finally(() => client.disconnect());
  }

  signal(name: NodeJS.Signals): Promise<string | number> {
    this.#child.kill(name);
    return this.ended;
  }

  /** Lets it call `redis.stop()`. */
  stop(): Promise<string | number> {
    this.#child.send('stop');
    return this.ended;
  }
}
