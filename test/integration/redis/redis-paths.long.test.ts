/** Random commands have the same replies, data, TTLs and events on every path through a cluster, and in Redis. */

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { type TestContext, test } from 'node:test';
import { Redis } from 'ioredis';
import { SeededRandom } from '#base';
import { definitions, commands as table } from '#server/simulation';
import { eventually, freePort, seedCount, spawnRedis, whyNoRedis } from '#testing';
import type { Mode } from '../../fuzz/cases.ts';
import { readers } from '../../fuzz/comparison.ts';
import type { Reply } from '../../fuzz/connection.ts';
import { differences, equivalentOf, mayChangeScores, replacementOf } from '../../fuzz/differences.ts';
import { CommandGenerator, dataCommands, fillCommands } from '../../fuzz/generator.ts';
import { repliesOf, requestsOf } from '../../fuzz/modes.ts';
import { isNewer, newRedis } from '../../fuzz/newer.ts';
import { normalForm } from '../../fuzz/normal-form.ts';
import { Peer } from '../../fuzz/peer.ts';
import type { Words } from '../../fuzz/words.ts';
import { Cluster } from '../support/harness.ts';

const skip = whyNoRedis();
/** For a longer search: `DCACHE_PATH_SEEDS=5000`. */
const seeds = Number(process.env['DCACHE_PATH_SEEDS'] ?? seedCount(40, 3));
const commandsOfCase = 25;
const databases = [0, 1, 2, 15];

type Path = Mode | 'alone';

/** A server with a subscriber of its keyspace events. */
class Observed {
  readonly peer: Peer;
  isForNewer = false;
  readonly #subscriber: Redis;
  #events: Record<string, string[]> = {};
  #onMark: () => void = () => {};

  constructor(port: number) {
    this.peer = new Peer(port);
    this.#subscriber = new Redis(port, { enableReadyCheck: false }).on(
      'pmessage',
      (_, channel: string, event: string) => {
        if (channel.endsWith(':mark')) this.#onMark();
        else this.#events[channel] = [...(this.#events[channel] ?? []), event];
      },
    );
  }

  async subscribe(): Promise<this> {
    await this.peer.reset(2);
    await this.peer.other.send(['CONFIG', 'SET', 'notify-keyspace-events', 'KA']);
    await this.#subscriber.psubscribe('__keyspace@*');
    return this;
  }

  async run(path: Path, commands: readonly Words[]) {
    const { peer } = this;
    // Redis 8 tells more about streams.
    const fill = fillCommands.filter(([name]) => !this.isForNewer || !name!.startsWith('X'));
    await peer.run(0, [['FLUSHALL'], ['FUNCTION', 'FLUSH'], ...fill]);
    await this.#takeEvents();
    const answers = [];
    if (path === 'alone') for (const words of commands) answers.push(...(await peer.run(0, [words])));
    else
      answers.push(
        ...(repliesOf(path, await peer.run(0, requestsOf(path, commands))) ?? assert.fail(`${path} has failed`)),
      );
    return { answers, events: await this.#takeEvents(), data: await this.#data() };
  }

  close(): void {
    this.peer.close();
    this.#subscriber.disconnect();
  }

  /** The events of each key. The event of a last write shows that all have arrived. */
  async #takeEvents(): Promise<Record<string, string[]>> {
    const marked = new Promise<void>((resolve) => (this.#onMark = resolve));
    await this.peer.run(9, [['SET', 'mark', '1']]);
    await marked;
    const events = this.#events;
    this.#events = {};
    return events;
  }

  /** The values and expiry times. TTLs are millions of seconds, so the time of a run does not count. */
  async #data(): Promise<Record<string, string>> {
    const data: Record<string, string> = {};
    for (const database of databases) {
      const keys = (await this.peer.run(database, [['KEYS', '*']]))[0]!.items!.map(({ text }) => text!);
      if (keys.length === 0) continue;
      const about = await this.peer.run(
        database,
        keys.flatMap((key) => [
          ['TYPE', key],
          ['PEXPIRETIME', key],
        ]),
      );
      const reads = keys.map((key, at) => readers[about[2 * at]!.text!]!(key));
      for (const [at, value] of (await this.peer.run(database, reads)).entries()) {
        const atMs = Math.min(Number(about[2 * at + 1]!.text), Number.MAX_SAFE_INTEGER);
        const expiry = atMs < 0 || atMs > 1e13 ? atMs : Math.round((atMs - Date.now()) / 1e6);
        const times =
          reads[at]![0] === 'HGETALL' && this.isForNewer ? await this.#fieldTimes(database, keys[at]!, value) : '';
        data[`${database} ${keys[at]}`] = `${expiry} ${normalForm(reads[at]!, value)} ${times}`;
      }
    }
    return data;
  }

  async #fieldTimes(database: number, key: string, { items }: Reply): Promise<string> {
    const fields = items!.flatMap(({ text }, at) => (at % 2 === 0 ? text! : [])).sort();
    const [ttls] = await this.peer.run(database, [['HPTTL', key, 'FIELDS', `${fields.length}`, ...fields]]);
    return `${ttls!.items!.map(({ text }) => (text === '-1' ? 'never' : Math.round(Number(text) / 1e6)))}`;
  }
}

/** Random commands, without those whose result depends on chance or on the clock. Most cases can also run in a script. */
function caseOf(seed: number): readonly Words[] {
  const usable = dataCommands.filter(({ name, isForScripts }) => name !== 'swapdb' && (isForScripts || seed % 5 === 0));
  const generator = new CommandGenerator(new SeededRandom(seed), { commands: usable });
  const commands: Words[] = [];
  while (commands.length < commandsOfCase) {
    const words = generator.next();
    const isOpen = replacementOf(words, { type: '$', text: '1-1' }, !commands.some(mayChangeScores)) !== undefined;
    if (!isOpen && !/^P?EXPIRE .* [GL]T$|^XREAD.* BLOCK /.test(words.join(' '))) commands.push(words);
  }
  return commands;
}

/** The same for the commands and options that Redis 7.0 lacks, among the other commands for hashes. Only Valkey has DELIFEQ. */
function newerCaseOf(seed: number): readonly Words[] {
  const usable = definitions.filter(
    ({ name, group }) =>
      group === 'hash' ||
      /^(set|zrank|zrevrank|rename|copy|del)$/.test(name) ||
      (group === 'string' && isNewer({ name }) && name !== 'delifeq'),
  );
  const generator = new CommandGenerator(new SeededRandom(seed), { commands: usable, hasNewerOptions: true });
  const commands = Array.from({ length: 2 * commandsOfCase }, () => generator.next());
  return commands.filter((words) => !/^HP?EXPIRE .* [GL]T /.test(words.join(' ')));
}

/**
 * Removes the differences to the events of Redis that docs/design/messages.md lists: those of LTRIM, of MSET with a repeated key, of RESTORE with a
 * TTL, and of BITFIELD with a high offset.
 */
function likeRedis(events: readonly string[], commands: readonly Words[]): string {
  const has = (name: RegExp, isCause: (words: Words) => boolean): boolean =>
    commands.some((words) => name.test(words[0]!) && isCause(words));
  const repeatsWord = (words: Words): boolean => new Set(words).size < words.length;
  let text = events.filter((name) => name !== 'ltrim').join(' ');
  if (has(/^MSET/, repeatsWord)) text = text.replace(/\bset( set\b)+/g, 'set');
  if (has(/^RESTORE$/, (words) => words[2] !== '0')) text = text.replace(/restore( expire)+/g, 'restore');
  if (has(/^BITFIELD$/, (words) => words.some((word) => /^(#\d{3}|\d{4})/.test(word))))
    text = text.replace(/setbit( setbit)+/g, 'setbit');
  return text;
}

test(
  'random commands have the same results alone, pipelined, in MULTI, in a script, through a follower, and in Redis',
  { skip },
  (t) => compare(t, 'redis-server', caseOf),
);

test('so have the commands of later versions, which are compared with Redis 8 if it is installed', (t) =>
  compare(t, newRedis(), newerCaseOf));

/** Without `program`, the paths are only compared with each other. */
async function compare(t: TestContext, program: string | undefined, commandsOf: typeof caseOf): Promise<void> {
  const port = await freePort();
  const child = program ? spawnRedis(port, [], program) : undefined;
  t.after(() => child?.kill('SIGKILL'));
  const cluster = await Cluster.start(3, ['--resp', '--notify-keyspace-events', 'KA', '--max-value-bytes', '1mb']);
  t.after(() => cluster.destroy());
  if (child) await eventually('Redis answers', () => spawnSync('redis-cli', ['-p', `${port}`, 'PING']).status === 0);
  const ports = [(await cluster.leader()).rpcPort, (await cluster.followers())[0]!.rpcPort, ...(child ? [port] : [])];
  const servers = await Promise.all(ports.map((one) => new Observed(one).subscribe()));
  t.after(() => servers.map((server) => server.close()));
  for (const server of servers) server.isForNewer = commandsOf === newerCaseOf;
  const [leader, follower, redis] = servers as [Observed, Observed, Observed?];

  for (let seed = 1; seed <= seeds; seed++) {
    const commands = commandsOf(seed);
    const isForScripts = commands.every(([name]) => table.get(name!.toLowerCase())!.isForScripts);
    const compared = (result: Awaited<ReturnType<Observed['run']>>): object => ({
      replies: commands.map((words, at) => `${words.join(' ')}: ${normalForm(words, result.answers[at]!)}`),
      data: result.data,
      events: Object.fromEntries(
        Object.entries(result.events)
          // MSETEX of Redis reports the TTL before the value.
          .map(([key, names]) => [
            key,
            likeRedis(
              names.filter((name) => !leader.isForNewer || name !== 'expire'),
              commands,
            ),
          ])
          .filter(([, names]) => names),
      ),
    });
    let alone: object | undefined;
    for (const path of ['alone', 'pipeline', 'multi', ...(isForScripts ? ['script' as const] : [])] as const) {
      const [theirs, ours] = await Promise.all([
        redis?.run(path, commands.map(equivalentOf)),
        (seed % 2 === 0) === (path === 'alone' || path === 'multi')
          ? leader.run(path, commands)
          : follower.run(path, commands),
      ]);
      alone ??= [ours.data, ours.events];
      assert.deepEqual([ours.data, ours.events], alone, `seed ${seed}, ${path} and alone`);
      if (!theirs) continue;
      const mode = path === 'alone' ? 'pipeline' : path;
      for (const [at, words] of commands.entries()) {
        const exchange = { words, mode, ours: ours.answers[at]!, theirs: theirs.answers[at]!, hasExactErrors: false };
        if (differences.some(({ applies, changesData }) => !changesData && applies(exchange)))
          theirs.answers[at] = exchange.ours;
      }
      assert.deepEqual(compared(ours), compared(theirs), `seed ${seed}, ${path}`);
    }
  }
}
