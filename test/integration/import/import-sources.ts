/** What the tests of `dcache-client import` share. */
import { spawn } from 'node:child_process';
import type { Redis } from 'ioredis';
import { eventually } from '#testing';
import { clientBin } from '../support/harness.ts';

/** A running `dcache-client import` or `export`. */
export class Importer {
  readonly #child;
  readonly #ended: Promise<number | null>;
  stdout = '';
  stderr = '';

  constructor(args: readonly string[], env: Record<string, string> = {}, command = 'import') {
    this.#child = spawn(process.execPath, [clientBin, command, ...args], { env: { ...process.env, ...env } });
    for (const name of ['stdout', 'stderr'] as const)
      this.#child[name].setEncoding('utf8').on('data', (text: string) => {
        this[name] += text;
      });
    this.#ended = new Promise((resolve) => this.#child.once('close', resolve));
  }

  async says(pattern: RegExp): Promise<void> {
    await eventually(`the import says ${pattern}`, () => {
      if (pattern.test(this.stderr)) return true;
      throw new Error(this.stderr);
    });
  }

  /** Waits without a limit, because a large import can take minutes. */
  async saysOrEnds(pattern: RegExp): Promise<void> {
    const said = new Promise<void>((resolve) =>
      this.#child.stderr.on('data', () => pattern.test(this.stderr) && resolve()),
    );
    if (!pattern.test(this.stderr)) await Promise.race([said, this.#ended]);
  }

  /** Sends a signal if there is one, and waits for the end. */
  async end(signal?: NodeJS.Signals): Promise<{ code: number | null; text: string }> {
    if (signal) this.#child.kill(signal);
    return { code: await this.#ended, text: this.stdout + this.stderr };
  }

  signal(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }
}

/** The environment for a Node.js whose clock is ahead. */
export function withClock(aheadMs: number): Record<string, string> {
  const code = `const now = Date.now; Date.now = () => now() + ${aheadMs};`;
  return aheadMs === 0 ? {} : { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(code)}` };
}

const range = (count: number): string[] => Array.from({ length: count }, (_, at) => String(at));
const farMs = '4000000000000';

/** Writes values of all types, in their small and large encodings. Commands that this server lacks are ignored. */
export async function fill(client: Redis): Promise<void> {
  const many = range(12_000).map((at) => `member ${at}`);
  const commands: (string | Buffer)[][] = [
    ['SET', Buffer.of(0, 0xff, 10), Buffer.of(0xfe, 0)],
    ['MSET', 'number', '-70000', 'empty', '', 'compressed', 'long '.repeat(50_000)],
    ['SET', 'expiring', 'v'],
    ['PFADD', 'visitors', 'a', 'b'],
    ...[['1', '2'], ['a', 'b', '3'], many].flatMap((members, at) => [
      ['RPUSH', `list:${at}`, ...members, ...members],
      ['SADD', `set:${at}`, ...members],
      ['HSET', `hash:${at}`, ...members.flatMap((member) => [member, `of ${member}`])],
      ['HPEXPIREAT', `hash:${at}`, farMs, 'FIELDS', '1', members[1]!],
      ['ZADD', `sorted:${at}`, '-inf', 'lowest', ...members.flatMap((member, rank) => [String(rank / 3), member])],
    ]),
    ...['expiring', 'list:2', 'set:0'].map((key) => ['PEXPIREAT', key, farMs]),
    ['XGROUP', 'CREATE', 'stream:empty', 'group', '$', 'MKSTREAM'],
    ...[5, 3_000].flatMap((count) => [
      ...range(count).map((at) => ['XADD', `stream:${count}`, `${at}-1`, 'field', at.padEnd(900)]),
      ['XGROUP', 'CREATE', `stream:${count}`, 'group', '0'],
      ['XREADGROUP', 'GROUP', 'group', 'consumer', 'COUNT', '3', 'STREAMS', `stream:${count}`, '>'],
      ['XACK', `stream:${count}`, 'group', '0-1'],
      ['XDEL', `stream:${count}`, '4-1'],
    ]),
    ['FUNCTION', 'LOAD', "#!lua name=library\nredis.register_function('answer', function() return 42 end)"],
    ['SELECT', '15'],
    ['SET', 'number', 'of the last database'],
    ['SELECT', '0'],
  ];
  await Promise.allSettled(commands.map(([name, ...args]) => client.call(name as string, ...args)));
}

/** All keys of two databases with their values and times, as ordinary commands return them. */
export async function contentOf(client: Redis): Promise<Record<string, unknown>> {
  const content: Record<string, unknown> = {};
  for (const database of [15, 0]) {
    await client.select(database);
    for (const key of await client.keysBuffer('*'))
      content[`${database} ${key.toString('latin1')}`] = [await readValue(client, key), await client.pexpiretime(key)];
  }
  return content;
}

async function readValue(client: Redis, key: Buffer): Promise<unknown> {
  switch (await client.type(key)) {
    case 'string':
      return client.getBuffer(key);
    case 'list':
      return client.lrange(key, 0, -1);
    case 'set':
      return (await client.smembers(key)).sort();
    case 'zset':
      return (await client.zrange(key, 0, -1, 'WITHSCORES')).map((text, at) => (at % 2 ? Number(text) : text));
    case 'hash': {
      const times = client.call('HPEXPIRETIME', key, 'FIELDS', 3, '2', 'b', 'member 1').catch(() => []);
      return [await client.hgetall(key), ((await times) as number[]).filter((time) => time > 0)];
    }
    default: {
      const pending = (await client.xpending(key, 'group', '-', '+', 100)) as unknown[][];
      const [group] = (await client.xinfo('GROUPS', key)) as unknown[][];
      return [
        await client.xrange(key, '-', '+'),
        pending.map((row) => row.filter((_, at) => at !== 2)),
        group!.slice(0, 8),
      ];
    }
  }
}
