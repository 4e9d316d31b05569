import { RespMap, type RespReply, RespSet, RespSimple } from '#protocol/commands';
import { keywordOf, textOf } from './arguments.ts';
import type { Arguments, CommandSpec } from './command-spec.ts';

/**
 * Locates the first key, or the count that precedes the keys. It is at a fixed position, or after a keyword that is
 * searched for starting at `from`. `unknown` means that neither form can describe the position, as in SORT.
 */
type FirstKey = number | readonly [keyword: string, from: number] | 'unknown';

interface Range {
  /** The last key's position: relative to the first key if non-negative, otherwise relative to the end. */
  readonly last: number;
  readonly step: number;
  /** 0 means no limit. If this is 2, only the first half of the remaining arguments are keys, as in XREAD. */
  readonly limit: number;
}

/** A group of keys that a command accesses in the same way, as COMMAND describes it. */
interface KeySpec {
  /** `RO`, `RW`, `OW` (overwrites) or `RM` (removes), followed by flags for what happens to the value. */
  readonly flags: string;
  readonly first: FirstKey;
  /** `counted` means that a count precedes the keys. `pairs` is the same, with a value after each key. */
  readonly find: Range | 'counted' | 'pairs';
}

// Builders for `KeySpec`: `single` for one key, `many` for a range of keys, and `counted` for keys after a count.
const single = (flags: string, first: FirstKey = 1): KeySpec => ({
  flags,
  first,
  find: { last: 0, step: 1, limit: 0 },
});
const many = (
  flags: string,
  first: FirstKey = 1,
  { last = -1, step = 1, limit = 0 }: Partial<Range> = {},
): KeySpec => ({
  flags,
  first,
  find: { last, step, limit },
});
const counted = (flags: string, first = 1): KeySpec => ({ flags, first, find: 'counted' });

const readFlags = 'RO access';
const overwriteFlags = 'OW update';
const updateFlags = 'RW access update';
const popFlags = 'RW access delete';
const insertFlags = 'RW insert';
const deleteFlags = 'RW delete';

/** How commands use their keys. Commands with subcommands are last. */
const table: readonly (readonly [names: string, ...specs: readonly KeySpec[]])[] = [
  [
    'get getrange substr getbit bitcount bitpos bitfield_ro hget hmget hgetall hkeys hvals hrandfield hscan',
    single(readFlags),
  ],
  [
    'smismember smembers srandmember sscan zscore zmscore zrank zrevrank zcount zlexcount zrange zrevrange',
    single(readFlags),
  ],
  [
    'zrangebyscore zrevrangebyscore zrangebylex zrevrangebylex zrandmember zscan geodist geohash geopos',
    single(readFlags),
  ],
  [
    'georadius_ro georadiusbymember_ro geosearch lindex lrange lpos xrange xrevrange xpending ttl pttl',
    single(readFlags),
  ],
  ['expiretime pexpiretime dump httl hpttl hexpiretime hpexpiretime', single(readFlags)],
  ['strlen hlen hexists hstrlen scard sismember zcard llen xlen type', single('RO')],
  [
    'getset incr decr incrby decrby incrbyfloat setbit hincrby hincrbyfloat zincrby move getex hgetex',
    single(updateFlags),
  ],
  ['set bitfield', single(`${updateFlags} variable_flags`)],
  ['setex psetex restore', single(overwriteFlags)],
  ['setnx', single('OW insert')],
  ['getdel hgetdel delifeq spop zpopmin zpopmax lpop rpop', single(popFlags)],
  ['append pfadd hsetnx sadd lpush rpush lpushx rpushx linsert', single(insertFlags)],
  ['setrange hset hmset zadd geoadd lset xsetid xack xclaim expire pexpire expireat pexpireat', single('RW update')],
  ['persist xadd hexpire hpexpire hexpireat hpexpireat hpersist hsetex', single('RW update')],
  [
    'hdel srem zrem zremrangebyrank zremrangebyscore zremrangebylex ltrim lrem xtrim xdel xautoclaim',
    single(deleteFlags),
  ],
  ['xdelex', single(deleteFlags)],
  ['xackdel', single('RW update delete')],
  ['mget sinter sunion sdiff', many(readFlags)],
  ['mset', many(overwriteFlags, 1, { step: 2 })],
  ['msetex', { flags: overwriteFlags, first: 1, find: 'pairs' }],
  ['delex', single(`${deleteFlags} variable_flags`)],
  ['msetnx', many('OW insert', 1, { step: 2 })],
  ['lcs', many(readFlags, 1, { last: 1 })],
  ['pfcount', many('RW access')],
  ['del unlink', many('RM delete')],
  ['exists touch watch', many('RO')],
  ['blpop brpop bzpopmin bzpopmax', many(popFlags, 1, { last: -2 })],
  ['sintercard zunion zinter zdiff zintercard', counted(readFlags)],
  ['zmpop lmpop', counted(popFlags)],
  ['blmpop bzmpop', counted(popFlags, 2)],
  ['eval evalsha fcall', counted(updateFlags, 2)],
  ['eval_ro evalsha_ro fcall_ro', counted(readFlags, 2)],
  ['bitop', single(overwriteFlags, 2), many(readFlags, 3)],
  ['pfmerge', single('RW access insert'), many(readFlags, 2)],
  ['smove lmove rpoplpush blmove brpoplpush', single(popFlags), single(insertFlags, 2)],
  ['sinterstore', single('OW update'), many(readFlags, 2)],
  ['sunionstore sdiffstore', single(overwriteFlags), many(readFlags, 2)],
  ['zrangestore geosearchstore', single(overwriteFlags), single(readFlags, 2)],
  ['zunionstore zinterstore zdiffstore', single(overwriteFlags), counted(readFlags, 2)],
  ['georadius', single(readFlags), single(overwriteFlags, ['STORE', 6]), single(overwriteFlags, ['STOREDIST', 6])],
  [
    'georadiusbymember',
    single(readFlags),
    single(overwriteFlags, ['STORE', 5]),
    single(overwriteFlags, ['STOREDIST', 5]),
  ],
  ['sort', single(readFlags), single(readFlags, 'unknown'), single(overwriteFlags, 'unknown')],
  ['sort_ro', single(readFlags), single(readFlags, 'unknown')],
  ['rename', single(popFlags), single(overwriteFlags, 2)],
  ['renamenx', single(popFlags), single('OW insert', 2)],
  ['copy', single(readFlags), single(overwriteFlags, 2)],
  ['xread', many(readFlags, ['STREAMS', 1], { limit: 2 })],
  ['xreadgroup', many(readFlags, ['STREAMS', 4], { limit: 2 })],
  ['ssubscribe sunsubscribe', many('not_key')],
  ['spublish', single('not_key')],
  ['xgroup|delconsumer xgroup|destroy', single(deleteFlags, 2)],
  ['xgroup|createconsumer xgroup|create', single(insertFlags, 2)],
  ['xgroup|setid', single('RW update', 2)],
  ['xinfo|stream xinfo|consumers xinfo|groups', single(readFlags, 2)],
  ['memory|usage object|freq object|idletime object|encoding object|refcount', single('RO', 2)],
];

const specsByCommand: ReadonlyMap<string, readonly KeySpec[]> = new Map(
  table.flatMap(([names, ...keySpecs]) => names.split(' ').map((name) => [name, keySpecs] as const)),
);

/** `not_key` marks shard channels, which Redis Cluster routes like keys. */
const isKey = ({ flags }: KeySpec): boolean => flags !== 'not_key';

/** Whether a command, or a subcommand such as `object|freq`, has keys. */
export function hasKeys(name: string): boolean {
  return specsByCommand.get(name)?.some(isKey) ?? false;
}

function firstKeyPosition(first: FirstKey, args: Arguments): number | undefined {
  if (typeof first === 'number') return first;
  if (first === 'unknown') return undefined;
  const [keyword, from] = first;
  const at = args.findIndex((arg, index) => index >= from && index < args.length - 1 && keywordOf(arg) === keyword);
  return at === -1 ? undefined : at + 1;
}

/** Returns the key positions, or undefined if the arguments are invalid. */
function positionsOf({ first, find }: KeySpec, args: Arguments): readonly number[] | undefined {
  const start = firstKeyPosition(first, args);
  if (start === undefined) return [];
  if (typeof find === 'string') {
    const step = find === 'pairs' ? 2 : 1;
    const count = Number(args[start] && textOf(args[start]));
    if (!(count > 0 && start + step * count < args.length)) return undefined;
    return Array.from({ length: count }, (_, at) => start + 1 + step * at);
  }
  const { last, step, limit } = find;
  let lastKeyAt = args.length + last;
  if (last >= 0) lastKeyAt = start + last;
  else if (limit > 1) lastKeyAt = start + Math.floor((args.length - start) / limit) + last;
  if (lastKeyAt >= args.length || lastKeyAt < start) return undefined;
  return Array.from({ length: Math.floor((lastKeyAt - start) / step) + 1 }, (_, at) => start + at * step);
}

/** Computes the key flags for the commands whose use of the key depends on their arguments. */
const variableFlags: Readonly<Record<string, (args: Arguments) => string>> = {
  set: (args) => (args.slice(3).some((arg) => keywordOf(arg) === 'GET') ? updateFlags : overwriteFlags),
  delex: (args) => (args.length > 2 ? deleteFlags : 'RM delete'),
  bitfield: (args) => {
    // The command is read-only if it consists entirely of complete GET and OVERFLOW operations.
    for (let at = 2; at < args.length;) {
      const argumentCount = { GET: 3, OVERFLOW: 2 }[keywordOf(args[at])];
      if (argumentCount === undefined || at + argumentCount > args.length) return updateFlags;
      at += argumentCount;
    }
    return readFlags;
  },
};

/** Returns a command's keys and their flags in specification order, or undefined if the arguments are invalid. */
export function keyUses(
  name: string,
  { keysAt }: Pick<CommandSpec, 'keysAt'>,
  args: Arguments,
): readonly (readonly [key: Uint8Array, flags: string])[] | undefined {
  // SORT's STORE key can be at any position.
  if (name === 'sort') return keysAt!(args)?.map((at) => [args[at]!, at === 1 ? readFlags : overwriteFlags]);
  const uses: (readonly [Uint8Array, string])[] = [];
  for (const spec of specsByCommand.get(name)?.filter(isKey) ?? []) {
    const positions = positionsOf(spec, args);
    if (!positions) return undefined;
    for (const at of positions) uses.push([args[at]!, variableFlags[name]?.(args) ?? spec.flags]);
  }
  return uses;
}

/** Converts space-separated flags to a reply: a set of simple strings. */
export function flagSet(flags: string): RespReply {
  return new RespSet(
    flags
      .split(' ')
      .filter(Boolean)
      .map((flag) => new RespSimple(flag)),
  );
}

function specReply(type: string, spec: readonly (readonly [RespReply, RespReply])[]): RespReply {
  return new RespMap([
    ['type', type],
    ['spec', new RespMap(spec)],
  ]);
}

function beginSearchReply(first: FirstKey): RespReply {
  if (first === 'unknown') return specReply(first, []);
  if (typeof first === 'number') return specReply('index', [['index', first]]);
  const [keyword, from] = first;
  return specReply('keyword', [
    ['keyword', keyword],
    ['startfrom', from],
  ]);
}

function findKeysReply({ first, find }: KeySpec): RespReply {
  if (first === 'unknown') return specReply(first, []);
  if (typeof find === 'string')
    return specReply('keynum', [
      ['keynumidx', 0],
      ['firstkey', 1],
      ['keystep', find === 'pairs' ? 2 : 1],
    ]);
  return specReply('range', [
    ['lastkey', find.last],
    ['keystep', find.step],
    ['limit', find.limit],
  ]);
}

/** Formats a command's key specifications for the COMMAND reply. */
export function keySpecsOf(name: string): RespReply {
  const keySpecs = specsByCommand.get(name) ?? [];
  return new RespSet(
    keySpecs.map(
      (spec) =>
        new RespMap([
          ['flags', flagSet(spec.flags)],
          ['begin_search', beginSearchReply(spec.first)],
          ['find_keys', findKeysReply(spec)],
        ]),
    ),
  );
}
