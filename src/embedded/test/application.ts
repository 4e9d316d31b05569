import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { Redis } from 'ioredis';
import { embeddedModule, until } from '#testing';
import type { EmbeddedOptions } from '../options.ts';

const entry = JSON.stringify(embeddedModule);
/** Time limit for a command and for the end of the process, so that a hang fails long before the limit of the test. */
const limitMs = 60_000;

/** A process that embeds a node, and has no handler for signals unless `code` adds one. */
export class Application {
  /** Its output, with the log of its node and the code of each error. */
  output = '';
  readonly #child: ChildProcess;
  #end: string | number | undefined;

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
    child.once('close', (exitCode, signal) => (this.#end = signal ?? exitCode!));
    t.after(async () => {
      await this.signal('SIGKILL');
      rmSync(env.TMPDIR, { recursive: true, force: true });
    });
  }

  /** Resolves with `redis.url`. */
  ready(): Promise<string> {
    return this.#until('an instance is ready', () => /^ready at (\S+)\n/m.exec(this.output)?.[1]);
  }

  /** Resolves with the signal that has ended the process, or else with its exit code. */
  ended(): Promise<string | number> {
    return this.#until('an instance ends', () => this.#end, limitMs);
  }

  /** Runs one command on a new connection. */
  async call(name: string, ...args: string[]): Promise<unknown> {
    const options = { enableReadyCheck: false, maxRetriesPerRequest: 0, commandTimeout: limitMs };
    const client = new Redis(await this.ready(), options);
    return client
      .on('error', () => {})
      .call(name, ...args)
      .finally(() => client.disconnect());
  }

  /** Sends a signal after which the process may keep running. */
  send(name: NodeJS.Signals): void {
    this.#child.kill(name);
  }

  /** Sends a signal, and waits for the end of the process. */
  signal(name: NodeJS.Signals): Promise<string | number> {
    this.send(name);
    return this.ended();
  }

  /** Lets it call `redis.stop()`. */
  stop(): Promise<string | number> {
    this.#child.send('stop');
    return this.ended();
  }

  #until<Result extends string | number>(what: string, check: () => Result | undefined, ms?: number): Promise<Result> {
    return until(what, check, ms).catch((error: Error) => {
      throw new Error(`${error.message}; its output:\n${this.output.slice(-2_000)}`);
    });
  }
}
