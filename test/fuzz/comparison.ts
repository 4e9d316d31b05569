import type { Step } from './cases.ts';
import { ConnectionError, type Reply } from './connection.ts';
import {
  additionsOf,
  type Difference,
  differences,
  equivalentOf,
  isRefusal,
  mayChangeScores,
  replacementOf,
} from './differences.ts';
import { Finding } from './finding.ts';
import { repliesOf, requestsOf } from './modes.ts';
import { normalForm } from './normal-form.ts';
import type { Peer } from './peer.ts';
import { quoted, type Words } from './words.ts';

export interface Counts {
  commands: number;
  /** Commands whose replies were compared with those of Redis. */
  compared: number;
  /** The names of the commands that had a reply other than an error. */
  readonly succeeded: Set<string>;
  /** How often each known difference has occurred. */
  readonly differences: Map<string, number>;
}

/** How to read the whole value of each type. */
export const readers: Readonly<Record<string, (key: string) => Words>> = {
  string: (key) => ['GET', key],
  hash: (key) => ['HGETALL', key],
  list: (key) => ['LRANGE', key, '0', '-1'],
  set: (key) => ['SMEMBERS', key],
  zset: (key) => ['ZRANGE', key, '0', '-1', 'WITHSCORES'],
  stream: (key) => ['XINFO', 'STREAM', key, 'FULL', 'COUNT', '0'],
};
const maxComparedKeys = 50;

/**
 * Repeats the steps of a case on Redis, and compares the replies. The node runs first, so Redis can skip what the node has
 * refused, and can follow its random choices.
 */
export class Comparison {
  readonly #redis: Peer;
  readonly #counts: Counts;
  readonly #hasExactErrors: boolean;
  /** After some known differences, the servers have different data. Then the rest of the case is not compared. */
  #hasDiverged = false;
  #hasEqualScores = true;
  hasRedisFailed = false;

  constructor(redis: Peer, counts: Counts, hasExactErrors: boolean) {
    this.#hasExactErrors = hasExactErrors;
    this.#redis = redis;
    this.#counts = counts;
  }

  /** Throws a `Finding`. `replies` are those of the node to the requests of the step. */
  async compare(step: Omit<Step, 'drafts'>, commands: readonly Words[], replies: readonly Reply[]): Promise<void> {
    const ours = repliesOf(step.mode, replies);
    for (const [at, words] of commands.entries())
      if (ours?.[at] && ours[at].type !== '-') this.#counts.succeeded.add(words[0]!.toLowerCase());
    if (this.#hasDiverged) return;
    if (!ours && replies.some(isRefusal)) return this.#note('a limit of dcache');
    this.#hasEqualScores &&= !commands.some(mayChangeScores);
    const sent = commands.map(
      (words, at) => (ours?.[at] && replacementOf(words, ours[at], this.#hasEqualScores)) ?? words,
    );
    if (sent.includes('unknown')) {
      this.#hasDiverged = true;
      return this.#note('a result that Redis cannot be given');
    }
    const groups = (sent as Words[]).map((words, at) => [
      equivalentOf(words),
      ...((ours?.[at]?.type ?? '-') === '-' ? [] : additionsOf(words)),
    ]);
    const all = await this.#run(step.database, requestsOf(step.mode, groups.flat()));
    if (!all) return;
    const isAdded = groups.flatMap((group) => group.map((_, at) => at > 0));
    const theirs = repliesOf(step.mode, all)?.filter((_, at) => !isAdded[at]);
    if (!ours || !theirs || ours.length !== commands.length)
      return this.#compareOne([step.mode], replies.at(-1)!, all.at(-1)!, step.mode);
    for (const [at, words] of commands.entries())
      if (sent[at] !== words) this.#note(isRefusal(ours[at]!) ? 'a limit of dcache' : 'Redis leaves the result open');
      else if (!this.#hasDiverged) this.#compareOne(words, ours[at]!, theirs[at]!, step.mode);
  }

  /** Compares the keys of a database, and their values and expiry times. */
  async compareContent(node: Peer, database: number): Promise<void> {
    const read = async (commands: readonly Words[]): Promise<readonly Reply[]> => {
      const replies = await node.run(database, commands);
      await this.compare({ database, mode: 'pipeline' }, commands, replies);
      return replies;
    };
    const [found] = await read([['KEYS', '*']]);
    const keys = found!.items!.slice(0, maxComparedKeys).map(({ text }) => text!);
    if (keys.length === 0) return;
    const types = await read(keys.map((key) => ['TYPE', key]));
    await read(keys.flatMap((key, at) => [readers[types[at]!.text!]?.(key) ?? ['TYPE', key], ['PEXPIRETIME', key]]));
  }

  #compareOne(words: Words, ours: Reply, theirs: Reply, mode: Step['mode']): void {
    this.#counts.compared++;
    const [one, other] = [normalForm(words, ours), normalForm(words, theirs)];
    if (one === other) return;
    const known: Difference | undefined = differences.find(({ applies }) =>
      applies({ words, ours, theirs, mode, hasExactErrors: this.#hasExactErrors }),
    );
    if (!known) {
      let from = 0;
      while (one[from] === other[from]) from++;
      const show = (text: string): string =>
        from > 150 ? `…${text.slice(from - 100, from + 100)}` : text.slice(0, 300);
      const command = words.slice(0, 20).map(quoted).join(' ').slice(0, 300);
      throw new Finding('reply', `${command}\n  dcache: ${show(one)}\n  Redis:  ${show(other)}`, words[0]);
    }
    this.#note(known.reason);
    this.#hasDiverged ||= known.changesData === true;
  }

  /** Undefined if Redis has ended, which some boundary values cause. */
  async #run(database: number, requests: readonly Words[]): Promise<readonly Reply[] | undefined> {
    try {
      return await this.#redis.run(database, requests);
    } catch (error) {
      if (!(error instanceof ConnectionError)) throw error;
      this.#note('Redis has ended, or its reply is not RESP');
      this.hasRedisFailed = true;
      this.#hasDiverged = true;
      return undefined;
    }
  }

  #note(reason: string): void {
    this.#counts.differences.set(reason, (this.#counts.differences.get(reason) ?? 0) + 1);
  }
}
