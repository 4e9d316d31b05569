import type { SeededRandom } from '#base';

type Line = readonly (string | number)[];

/** The hash tags of the generated keys. */
export const pipelineTags: readonly string[] = ['a', 'b', 'c', 'd'];
/** The first letter of a key's name stands for its type: string, list, hash, sorted set or stream. */
const kinds = [...'slhzx'];

/** Generates pipelines of Redis commands on a few keys, so that most replies depend on the order of the commands. */
export class PipelineGenerator {
  readonly #random: SeededRandom;
  readonly #isCluster: boolean;
  #counter = 0;
  /** Part of every key. Change it to continue with new keys. */
  generation = 0;

  constructor(random: SeededRandom, { isCluster }: { readonly isCluster: boolean }) {
    this.#random = random;
    this.#isCluster = isCluster;
  }

  next(): string[][] {
    const lines: Line[] = [];
    for (const length = this.#pick([2, 10, 60, 200]); lines.length < length;) {
      const tag = this.#pick(pipelineTags);
      const dice = this.#random.below(200);
      if (dice < 3) lines.push(...this.#transaction(tag));
      else lines.push(dice < 10 ? this.#specialCommand(tag) : this.#dataCommand(tag, pipelineTags));
    }
    return lines.map((line) => line.map(String));
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.below(items.length)]!;
  }

  /** A few keys have the wrong type for their command. */
  #key(tag: string, kind: string): string {
    return `{${tag}}${this.#random.below(33) === 0 ? this.#pick(kinds) : kind}${this.#random.below(2)}:${this.generation}`;
  }

  #transaction(tag: string): Line[] {
    const watched = `{${tag}}watched`;
    const watch = ['WATCH', watched];
    // A node's WATCH sees only changes of the value, so the write always stores a new one.
    const before = this.#pick([[], [], [watch], [watch, ['SET', watched, ++this.#counter]]]);
    const queued = Array.from({ length: 1 + this.#random.below(4) }, () => this.#dataCommand(tag, [tag]));
    return [...before, ['MULTI'], ...queued, [this.#random.below(10) === 0 ? 'DISCARD' : 'EXEC']];
  }

  /** Commands that work across slots take their keys from `tags`. */
  #dataCommand(tag: string, tags: readonly string[]): Line {
    const key = (kind: string): string => this.#key(tag, kind);
    const any = (): string => this.#key(this.#pick(tags), this.#pick(kinds));
    const below = (limit: number): number => this.#random.below(limit);
    const unique = ++this.#counter;
    return this.#pick<() => Line>([
      () => ['SET', key('s'), below(100) === 0 ? `${unique}`.padEnd(40_000, '0') : unique],
      () => ['GET', key('s')],
      () => ['GET', key('s')],
      () => ['INCR', key('s')],
      () => ['GETSET', key('s'), below(9)],
      () => ['GETDEL', key('s')],
      () => ['SET', key('s'), below(9), 'NX', 'EX', 100_000],
      () => ['SET', key('s'), 1, 'EX', 0],
      () => ['MSET', key('s'), below(9), key('s'), below(9)],
      () => ['MGET', any(), any(), key('s')],
      () => ['DEL', any(), any()],
      () => ['UNLINK', any()],
      () => ['EXISTS', any(), any(), any()],
      () => ['TYPE', any()],
      () => ['RENAME', key('s'), key('s')],
      () => ['RENAMENX', key('l'), key('l')],
      () => ['COPY', key('h'), key('h'), 'REPLACE'],
      () => ['PERSIST', any()],
      () => ['EXPIREAT', any(), 4e9 + below(99)],
      () => ['EXPIRE', any(), -1],
      () => ['RPUSH', key('l'), unique, below(50)],
      () => ['LPOP', key('l')],
      () => ['LRANGE', key('l'), 0, 20],
      () => ['LMOVE', key('l'), key('l'), 'LEFT', 'RIGHT'],
      () => ['LMPOP', 2, key('l'), key('l'), 'LEFT'],
      () => ['SORT', key('l'), 'DESC', 'LIMIT', 0, 9, 'STORE', key('l')],
      () => ['HSET', key('h'), `f${below(3)}`, below(99)],
      () => ['HINCRBY', key('h'), `f${below(3)}`, 1],
      () => ['HMGET', key('h'), 'f0', 'f1', 'f2'],
      () => ['ZADD', key('z'), below(9), `m${below(5)}`],
      () => ['ZRANGE', key('z'), 0, -1, 'WITHSCORES'],
      () => ['ZUNIONSTORE', key('z'), 2, key('z'), key('z'), 'AGGREGATE', 'MAX'],
      () => ['ZUNION', 2, key('z'), key('z')],
      () => ['ZPOPMIN', key('z')],
      () => ['XADD', key('x'), 'MAXLEN', 5, `${unique}-1`, 'n', unique],
      () => ['XRANGE', key('x'), '-', '+'],
      () => ['XGROUP', 'CREATE', key('x'), 'g', 0, 'MKSTREAM'],
      () => ['XACK', key('x'), 'g', `${Math.max(1, unique - below(30))}-1`],
      () => [
        'EVAL',
        "redis.call('SET', KEYS[1], ARGV[1]) return redis.call('GET', KEYS[2])",
        2,
        key('s'),
        key('s'),
        unique,
      ],
      () => ['EVAL_RO', "return redis.call('LLEN', KEYS[1])", 1, key('l')],
      () => [
        'EVAL',
        "redis.call('RPUSH', KEYS[1], 1) return redis.error_reply('TRYAGAIN says the script')",
        1,
        key('l'),
      ],
    ])();
  }

  /** Returns a command that blocks, has no key, is invalid, or changes the connection. */
  #specialCommand(tag: string): Line {
    const key = (kind: string): string => this.#key(tag, kind);
    const database = this.#random.below(2);
    const lines = [
      ['BLPOP', key('l'), key('l'), 0.001],
      ['XREADGROUP', 'GROUP', 'g', 'c', 'COUNT', 1, 'STREAMS', key('x'), '>'],
      ['XREAD', 'COUNT', 2, 'STREAMS', key('x'), 0],
      ['PUBLISH', 'news', 'text'],
      ['PING'],
      ['EVAL', 'return 7', 0],
      ['GET'],
      ['XGROUP', 'NOPE', key('x')],
    ];
    if (!this.#isCluster) lines.push(['SELECT', database], ['MOVE', key('s'), database]);
    return this.#pick(lines);
  }
}
