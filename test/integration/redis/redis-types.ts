/**
 * Templates of commands for hashes, sets, sorted sets and lists. `k` stands for a key, `m` for a member or a field, `v` for
 * a value, `n` for an integer, `p` for a position, `f` for a score, `b` for an end of a range of scores, and `l` for one of
 * a range of members, `i` for an id, `g` for a group and `u` for a consumer. `/` separates words that are chosen as a whole.
 */
const forms: Readonly<Record<string, readonly string[]>> = {
  hashes: [
    ...['HSET k m v', 'HSET k m v m v m v', 'HSET k m', 'HSET k m v m', 'HMSET k m v m v', 'HSETNX k m v'],
    ...['HGET k m', 'HMGET k m m m', 'HGETALL k', 'HKEYS k', 'HVALS k', 'HLEN k', 'HEXISTS k m', 'HSTRLEN k m'],
    ...['HDEL k m', 'HDEL k m m m', 'HINCRBY k m n', 'HINCRBY k m v', 'HINCRBYFLOAT k m f', 'HINCRBYFLOAT k m v'],
    ...['HRANDFIELD k 0', 'HRANDFIELD k 100', 'HRANDFIELD k 100 WITHVALUES', 'HRANDFIELD k 1 FOO', 'HRANDFIELD absent'],
    ...[
      'HRANDFIELD absent 5',
      'HRANDFIELD k x',
      'HSCAN k 0 COUNT 1000',
      'HSCAN k 0 MATCH a* COUNT 1000',
      'HSCAN k x',
      'HSCAN k 0 FOO',
    ],
    ...['HSCAN k 0 COUNT 0', 'HSCAN k 0 MATCH'],
  ],
  sets: [
    ...[
      'SADD k m',
      'SADD k m m m m',
      'SADD k n n n',
      'SREM k m',
      'SREM k m m m',
      'SISMEMBER k m',
      'SMISMEMBER k m m m',
    ],
    ...[
      'SMEMBERS k',
      'SCARD k',
      'SMOVE k k m',
      'SINTER k k',
      'SINTER k k k',
      'SUNION k k k',
      'SDIFF k k',
      'SDIFF k k k',
    ],
    ...['SINTERSTORE k k k', 'SUNIONSTORE k k k', 'SDIFFSTORE k k k', 'SINTERCARD 2 k k', 'SINTERCARD 2 k k LIMIT 1'],
    ...[
      'SINTERCARD 0 k',
      'SINTERCARD 5 k',
      'SINTERCARD 1 k LIMIT -1',
      'SINTERCARD x k',
      'SINTERCARD 1 k k',
      'SPOP k 100',
    ],
    ...['SPOP absent', 'SPOP k 0', 'SPOP k -1', 'SPOP k x', 'SPOP k 1 2', 'SRANDMEMBER k 100', 'SRANDMEMBER absent'],
    ...[
      'SRANDMEMBER absent 5',
      'SRANDMEMBER k x',
      'SRANDMEMBER k 0',
      'SSCAN k 0 COUNT 1000',
      'SSCAN k 0 MATCH a* COUNT 1000',
    ],
  ],
  'sorted sets': [
    ...['ZADD k f m', 'ZADD k f m f m f m', 'ZADD k f m f m f m f m', 'ZADD k NX f m f m', 'ZADD k XX f m f m'],
    ...['ZADD k GT f m f m', 'ZADD k LT CH f m f m', 'ZADD k XX GT CH f m f m', 'ZADD k NX GT f m', 'ZADD k NX XX f m'],
    ...['ZADD k GT LT f m', 'ZADD k INCR f m', 'ZADD k NX INCR f m', 'ZADD k GT INCR f m', 'ZADD k INCR f m f m'],
    ...[
      'ZADD k v m',
      'ZADD k f',
      'ZADD k CH',
      'ZADD k f m f',
      'ZINCRBY k f m',
      'ZINCRBY k v m',
      'ZREM k m',
      'ZREM k m m m',
    ],
    ...['ZSCORE k m', 'ZMSCORE k m m m', 'ZCARD k', 'ZRANK k m', 'ZREVRANK k m', 'ZCOUNT k b b', 'ZLEXCOUNT lex l l'],
    ...[
      'ZRANGE k p p',
      'ZRANGE k p p WITHSCORES',
      'ZRANGE k p p REV',
      'ZRANGE k b b BYSCORE',
      'ZRANGE k b b BYSCORE REV',
    ],
    ...['ZRANGE k b b BYSCORE LIMIT p p', 'ZRANGE k b b BYSCORE REV LIMIT p p WITHSCORES', 'ZRANGE lex l l BYLEX'],
    ...[
      'ZRANGE lex l l BYLEX REV LIMIT p p',
      'ZRANGE k p p LIMIT 0 1',
      'ZRANGE lex l l BYLEX WITHSCORES',
      'ZRANGE k p p FOO',
    ],
    ...[
      'ZREVRANGE k p p',
      'ZREVRANGE k p p WITHSCORES',
      'ZRANGEBYSCORE k b b',
      'ZRANGEBYSCORE k b b WITHSCORES LIMIT p p',
    ],
    ...[
      'ZREVRANGEBYSCORE k b b',
      'ZREVRANGEBYSCORE k b b LIMIT p p',
      'ZRANGEBYLEX lex l l',
      'ZRANGEBYLEX lex l l LIMIT p p',
    ],
    ...[
      'ZREVRANGEBYLEX lex l l',
      'ZRANGESTORE k k p p',
      'ZRANGESTORE k k b b BYSCORE LIMIT p p',
      'ZRANGESTORE k lex l l BYLEX REV',
    ],
    ...[
      'ZREMRANGEBYRANK k p p',
      'ZREMRANGEBYSCORE k b b',
      'ZREMRANGEBYLEX lex l l',
      'ZPOPMIN k',
      'ZPOPMAX k',
      'ZPOPMIN k 2',
    ],
    ...['ZPOPMAX k 100', 'ZPOPMIN k 0', 'ZPOPMIN k -1', 'ZPOPMIN k x', 'ZMPOP 2 k k MIN', 'ZMPOP 2 k k MAX COUNT 2'],
    ...['ZMPOP 0 k MIN', 'ZMPOP 1 k FOO', 'ZMPOP 1 k MIN COUNT 0', 'ZUNION 2 k k', 'ZUNION 2 k k WITHSCORES'],
    ...[
      'ZUNION 2 k k WEIGHTS f f AGGREGATE MAX WITHSCORES',
      'ZINTER 2 k k WITHSCORES',
      'ZINTER 2 k k AGGREGATE MIN WITHSCORES',
    ],
    ...['ZINTER 2 k k WEIGHTS 2 3 WITHSCORES', 'ZDIFF 2 k k WITHSCORES', 'ZDIFF 2 k k', 'ZUNIONSTORE k 2 k k'],
    ...[
      'ZUNIONSTORE k 3 k k k WEIGHTS 1 2 3 AGGREGATE MIN',
      'ZINTERSTORE k 2 k k',
      'ZDIFFSTORE k 2 k k',
      'ZINTERCARD 2 k k',
    ],
    ...['ZINTERCARD 2 k k LIMIT 1', 'ZUNION 0 k', 'ZUNION 3 k', 'ZUNION 2 k k WEIGHTS 1', 'ZUNION 2 k k WEIGHTS 1 v'],
    ...[
      'ZUNION 1 k AGGREGATE FOO',
      'ZUNIONSTORE k 1 k WITHSCORES',
      'ZRANDMEMBER k 100',
      'ZRANDMEMBER k 100 WITHSCORES',
    ],
    ...[
      'ZRANDMEMBER absent',
      'ZRANDMEMBER absent 3',
      'ZRANDMEMBER k x',
      'ZSCAN k 0 COUNT 1000',
      'ZSCAN k 0 MATCH a* COUNT 1000',
    ],
    ...[
      'ZRANGE k v v BYSCORE',
      'ZRANGE k v v BYLEX',
      'ZRANGE k x 1',
      'ZCOUNT k x 1',
      'ZREVRANGEBYSCORE k b b LIMIT 1',
      'SADD k m m',
    ],
    ...['ZUNIONSTORE k 2 k set', 'SADD set m m m'],
  ],
  lists: [
    ...['LPUSH k v', 'LPUSH k v v v', 'RPUSH k v', 'RPUSH k v v v', 'LPUSHX k v v', 'RPUSHX k v', 'LPOP k', 'RPOP k'],
    ...[
      'LPOP k 2',
      'RPOP k 3',
      'LPOP k 0',
      'LPOP k -1',
      'LPOP k x',
      'LPOP k 1 1',
      'LPOP absent 1',
      'LLEN k',
      'LRANGE k p p',
    ],
    ...[
      'LRANGE k 0 -1',
      'LINDEX k p',
      'LINDEX k x',
      'LSET k p v',
      'LSET k 0 v',
      'LINSERT k BEFORE v v',
      'LINSERT k AFTER v v',
    ],
    ...[
      'LINSERT k FOO v v',
      'LREM k 0 v',
      'LREM k 1 v',
      'LREM k -2 v',
      'LTRIM k p p',
      'LTRIM k 0 5',
      'LPOS k v',
      'LPOS k v RANK 2',
    ],
    ...[
      'LPOS k v RANK -1',
      'LPOS k v COUNT 0',
      'LPOS k v RANK -2 COUNT 0',
      'LPOS k v MAXLEN 3',
      'LPOS k v RANK 0',
      'LPOS k v COUNT -1',
    ],
    ...[
      'LPOS k v FOO 1',
      'LPOS k v MAXLEN -1',
      'RPOPLPUSH k k',
      'LMOVE k k LEFT RIGHT',
      'LMOVE k k RIGHT LEFT',
      'LMOVE k k LEFT LEFT',
    ],
    ...[
      'LMOVE k k FOO LEFT',
      'LMPOP 2 k k LEFT',
      'LMPOP 2 k k RIGHT COUNT 2',
      'LMPOP 0 k LEFT',
      'LMPOP 1 k FOO',
      'LMPOP 5 k LEFT',
    ],
    ...[
      'LMPOP 1 k LEFT COUNT 0',
      'LMPOP 1 k LEFT COUNT 1 COUNT 1',
      'SORT k ALPHA',
      'SORT k ALPHA DESC LIMIT 1 2',
      'SORT k',
    ],
    ...[
      'SORT k BY nosort GET #',
      'SORT k ALPHA STORE k',
      'SORT_RO k ALPHA',
      'SORT k BY w_* GET # GET w_* ALPHA',
      'SORT k FOO',
    ],
  ],
  streams: [
    ...['XADD k i f v', 'XADD k i f v', 'XADD k i f v m v', 'XADD k 5-* f v', 'XADD k x f v', 'XADD k i f'],
    ...['XADD k MAXLEN 2 i f v', 'XADD k MAXLEN ~ 2 i f v', 'XADD k MINID i i f v', 'XADD k NOMKSTREAM i f v'],
    ...['XADD k MAXLEN 2 LIMIT 1 i f v', 'XTRIM k MAXLEN 3', 'XTRIM k MAXLEN ~ 0', 'XTRIM k MINID i', 'XTRIM k FOO 1'],
    ...['XLEN k', 'XDEL k i i', 'XDEL k x', 'XSETID k i', 'XSETID k 99-0 ENTRIESADDED 9 MAXDELETEDID i'],
    ...['XRANGE k - +', 'XRANGE k i i', 'XRANGE k - + COUNT 2', 'XRANGE k (- +', 'XREVRANGE k + -', 'XREVRANGE k i i'],
    ...[
      'XREAD STREAMS k i',
      'XREAD COUNT 1 STREAMS k k i i',
      'XREAD STREAMS k $',
      'XREAD STREAMS k',
      'XREAD BLOCK 1 STREAMS k i',
    ],
    ...['XGROUP CREATE k g i', 'XGROUP CREATE k g $ MKSTREAM', 'XGROUP CREATE k g 0', 'XGROUP SETID k g i'],
    ...[
      'XGROUP DESTROY k g',
      'XGROUP CREATECONSUMER k g u',
      'XGROUP DELCONSUMER k g u',
      'XGROUP CREATE k g $ ENTRIESREAD 2',
    ],
    ...[
      'XREADGROUP GROUP g u STREAMS k >',
      'XREADGROUP GROUP g u STREAMS k >',
      'XREADGROUP GROUP g u COUNT 1 STREAMS k >',
    ],
    ...[
      'XREADGROUP GROUP g u NOACK STREAMS k >',
      'XREADGROUP GROUP g u STREAMS k 0',
      'XREADGROUP GROUP g u STREAMS k $',
    ],
    ...[
      'XACK k g i',
      'XACK k g i i i',
      'XPENDING k g',
      'XPENDING k g - + 10',
      'XPENDING k g - + 10 u',
      'XPENDING k g -',
    ],
    ...[
      'XCLAIM k g u 0 i',
      'XCLAIM k g u 0 i i JUSTID',
      'XCLAIM k g u 0 i FORCE',
      'XCLAIM k g u 1000000 i',
      'XCLAIM k g u 0 i FOO',
    ],
    ...['XAUTOCLAIM k g u 0 0', 'XAUTOCLAIM k g u 0 i COUNT 1 JUSTID', 'XAUTOCLAIM k g u 0 0 COUNT 0'],
    ...['XINFO STREAM k', 'XINFO GROUPS k', 'XINFO STREAM k FOO'],
  ],
  // These find or create lists immediately, or their time ends at once.
  'commands that wait': [
    ...[
      'RPUSH k v v',
      'BLPOP k k 0.01',
      'BRPOP k 0.01',
      'BLPOP k -1',
      'BLPOP k x',
      'BLMOVE k k LEFT RIGHT 0.01',
      'BRPOPLPUSH k k 0.01',
    ],
    ...[
      'BLMPOP 0.01 2 k k LEFT',
      'BLMPOP 0.01 1 k RIGHT COUNT 2',
      'ZADD z f m f m',
      'BZPOPMIN z k 0.01',
      'BZPOPMAX z 0.01',
    ],
    ...['BZMPOP 0.01 1 z MIN COUNT 2', 'MULTI', 'EXEC', 'EXEC', 'DEL z'],
  ],
};

/** Commands for keys of every type. They follow between those of a type. */
const common = [
  ...[
    'DEL k',
    'EXISTS k k',
    'TYPE k',
    'EXPIRE k 100',
    'PERSIST k',
    'RENAME k k',
    'RENAMENX k k',
    'COPY k k',
    'COPY k k REPLACE',
  ],
  ...[
    'SET k v',
    'GET k',
    'APPEND k v',
    'INCR k',
    'STRLEN k',
    'SETNX k v',
    'GETSET k v',
    'SETRANGE k 1 v',
    'GETBIT k 1',
    'MGET k k',
  ],
  ...[
    'SETBIT k 1 1',
    'BITCOUNT k',
    'GETDEL k',
    'SET k v GET',
    'SET k v NX GET',
    'MOVE k 1',
    'DBSIZE',
    'MULTI',
    'EXEC',
    'DISCARD',
  ],
  ...['TOUCH k', 'UNLINK k', 'LCS k k'],
];

const words: Readonly<Record<string, readonly string[]>> = {
  k: ['a', 'b', 'c', 'a', 'b', 'missing'],
  m: ['a', 'b', 'c', 'd', 'ab', 'abc', '', '1', '23', 'é', '\0\r\n'],
  v: ['1', '10', '-5', '3.5', 'text', '', 'a', 'b', '9223372036854775807', ' 1', '1e3'],
  n: ['0', '1', '-1', '5', '100', '-100', '9223372036854775807'],
  p: ['0', '1', '2', '-1', '-2', '5', '-100', '100'],
  f: ['0', '1', '-1', '2.5', '3.1', '1e3', 'inf', '-inf', '10', '0.1', '+5', '1e20', '123456789.123'],
  b: ['0', '1', '(1', '-inf', '+inf', '2.5', '(2.5', '10', '-1'],
  i: ['0-1', '1-1', '1-2', '2-0', '3', '5-5', '7-1', '9-0', '12-3'],
  g: ['g', 'g', 'h'],
  u: ['c', 'd'],
  l: ['-', '+', '[a', '(a', '[b', '(c', '[ab'],
};

export interface TypeCase {
  readonly name: string;
  /** Returns the arguments of a random command. `pick` chooses one element. */
  readonly next: (pick: (list: readonly string[]) => string) => readonly string[];
}

export const typeCases: readonly TypeCase[] = Object.entries(forms).map(([name, own]) => ({
  name,

  next: (pick) =>
    pick([...own, ...own, ...own, ...common])
      .split(' ')
      .map((word, at) => (at > 0 && Object.hasOwn(words, word) ? pick(words[word]!) : word)),
}));

/** Commands whose results have no order, or can contain such results. */
const unordered =
  /^(EXEC|HGETALL|HKEYS|HVALS|HRANDFIELD|HSCAN|S(MEMBERS|INTER|UNION|DIFF|POP|RANDMEMBER|SCAN)|ZRANDMEMBER|ZSCAN)$/;

/** A reply in which the order of the elements does not matter, if the command has none. */
export function comparable([name]: readonly string[], reply: string): string {
  // The time since the last delivery differs.
  if (name === 'XPENDING') return reply.replaceAll(/(\$1\r\n[cd]\r\n):\d+/g, '$1:0');
  if (!unordered.test(name!) || !/^[*~%]/.test(reply)) return reply;
  return reply.split('\r\n').sort().join('\n');
}
