/** Creates a key of each type. The group `g` of the stream `x` has a pending entry, and one that was not delivered. */
export const setup: readonly string[] = [
  ...['FLUSHALL', 'SET v 5', 'SET w 57', 'HSET h f 1 g 2', 'SADD s a b', 'SADD t b c', 'ZADD z 1 a 2 b', 'ZADD y 3 b'],
  ...['RPUSH l a b', 'RPUSH m c', 'XADD x 1-1 f v', 'XGROUP CREATE x g 0', 'XREADGROUP GROUP g c STREAMS x >'],
  ...[
    'FUNCTION LOAD REPLACE #!lua\tname=tools\nredis.register_function{function_name="read",flags={"no-writes"},callback=function(keys)return(redis.call("GET",keys[1]))end}redis.register_function("write",function(keys)return(redis.call("SET",keys[1],1))end)',
  ],
  ...['XADD x 2-1 f v', 'EXPIRE w 1000', 'PFADD p a', 'PFADD q b', 'GEOADD geo 1 1 a 1 2 b'],
  'HSETEX e EX 1000 FIELDS 1 f 1',
];

/**
 * A call of each command with keys, and of some in several forms. The command reads the keys that begin with `<`, and changes those
 * that begin with `>`.
 */
export const samples: readonly string[] = [
  ...['GET <v', 'MGET <v <h', 'STRLEN <v', 'GETRANGE <v 0 1', 'SUBSTR <v 0 1', 'LCS <v <w', 'SET >v 1', 'SETNX >new 1'],
  ...['SETEX >v 9 1', 'PSETEX >v 9000 1', 'GETSET >v 1', 'MSET >v 1 >w 2', 'MSETNX >new 1 >other 2', 'APPEND >v 1'],
  ...['SETRANGE >v 1 1', 'INCR >v', 'DECR >v', 'INCRBY >v 2', 'DECRBY >v 2', 'GETDEL >v', 'GETEX >v EX 9'],
  ...['INCRBYFLOAT >v 1.5', 'GETBIT <v 1', 'BITCOUNT <v', 'BITPOS <v 1', 'BITFIELD_RO <v GET u8 0', 'SETBIT >v 7 0'],
  ...['BITOP AND >new <v <w', 'BITFIELD >v SET u8 0 1', 'PFADD >p d', 'PFCOUNT <p <q', 'PFMERGE >p <q'],
  ...['HSET >h f 3', 'HMSET >h f 3', 'HSETNX >h new 3', 'HDEL >h f', 'HINCRBY >h f 1', 'HINCRBYFLOAT >h f 1.5'],
  ...['HGET <h f', 'HMGET <h f g', 'HGETALL <h', 'HKEYS <h', 'HVALS <h', 'HLEN <h', 'HEXISTS <h f', 'HSTRLEN <h f'],
  ...['HRANDFIELD <h', 'HRANDFIELD <h 2', 'HSCAN <h 0'],
  ...['SADD >s new', 'SREM >s a', 'SMOVE >s >t a', 'SPOP >s', 'SPOP >s 2', 'SINTERSTORE >new <s <t'],
  ...[
    'SUNIONSTORE >new <s <t',
    'SDIFFSTORE >new <s <t',
    'SCARD <s',
    'SISMEMBER <s a',
    'SMISMEMBER <s a',
    'SMEMBERS <s',
  ],
  ...['SRANDMEMBER <s', 'SRANDMEMBER <s 2', 'SINTER <s <t', 'SUNION <s <t', 'SDIFF <s <t', 'SINTERCARD 2 <s <t'],
  ...['SSCAN <s 0', 'ZADD >z 3 c', 'ZINCRBY >z 1 a', 'ZREM >z a', 'ZRANGESTORE >new <z 0 -1', 'ZREMRANGEBYRANK >z 0 0'],
  ...['ZREMRANGEBYSCORE >z 1 1', 'ZREMRANGEBYLEX >z - +', 'ZPOPMIN >z', 'ZPOPMAX >z', 'ZUNIONSTORE >new 2 <z <y'],
  ...['ZUNIONSTORE >new 2 <z <s WEIGHTS 1 2 AGGREGATE MAX', 'ZINTERSTORE >new 2 <z <y', 'ZDIFFSTORE >new 2 <z <y'],
  ...['ZCARD <z', 'ZSCORE <z a', 'ZMSCORE <z a', 'ZRANK <z a', 'ZREVRANK <z a', 'ZCOUNT <z 0 9', 'ZLEXCOUNT <z - +'],
  ...['ZRANGE <z 0 -1', 'ZREVRANGE <z 0 -1', 'ZRANGEBYSCORE <z 0 9', 'ZREVRANGEBYSCORE <z 9 0', 'ZRANGEBYLEX <z - +'],
  ...['ZREVRANGEBYLEX <z + -', 'ZUNION 2 <z <y', 'ZINTER 2 <z <y', 'ZDIFF 2 <z <y', 'ZINTERCARD 2 <z <y'],
  ...['ZRANDMEMBER <z', 'ZRANDMEMBER <z 2', 'ZSCAN <z 0', 'ZMPOP 2 <none >z MIN', 'BZPOPMIN <none >z 1'],
  ...['BZPOPMAX <none >z 1', 'BZMPOP 1 2 <none >z MIN'],
  ...['GEOADD >geo 2 2 c', 'GEODIST <geo a b', 'GEOHASH <geo a', 'GEOPOS <geo a', 'GEORADIUS_RO <geo 1 1 900 km'],
  ...['GEORADIUS <geo 1 1 900 km', 'GEORADIUS <geo 1 1 900 km STORE >new', 'GEORADIUSBYMEMBER_RO <geo a 900 km'],
  ...['GEORADIUSBYMEMBER <geo a 900 km', 'GEORADIUSBYMEMBER <geo a 900 km STOREDIST >new'],
  ...['GEOSEARCH <geo FROMMEMBER a BYRADIUS 9 km', 'GEOSEARCHSTORE >new <geo FROMMEMBER a BYRADIUS 9 km'],
  ...['LPUSH >l c', 'RPUSH >l c', 'LPUSHX >l c', 'RPUSHX >l c', 'LPOP >l', 'RPOP >l 2', 'LSET >l 0 c', 'LTRIM >l 0 0'],
  ...['LINSERT >l BEFORE a c', 'LREM >l 0 a', 'LMOVE >l >m LEFT RIGHT', 'RPOPLPUSH >l >m', 'LLEN <l', 'LINDEX <l 0'],
  ...['LRANGE <l 0 -1', 'LPOS <l a', 'SORT_RO <l ALPHA', 'SORT <l ALPHA', 'SORT <l ALPHA STORE >new'],
  ...['LMPOP 2 <none >l LEFT', 'BLPOP <none >l 1', 'BRPOP <none >l 1', 'BLMPOP 1 2 <none >l LEFT'],
  ...['BLMOVE >l >m LEFT RIGHT 1', 'BRPOPLPUSH >l >m 1'],
  ...['XADD >x * f v', 'XADD >x MAXLEN 1 * f v', 'XTRIM >x MAXLEN 1', 'XDEL >x 1-1', 'XSETID >x 9-9'],
  ...[
    'XGROUP CREATE >x new 0',
    'XGROUP DESTROY >x g',
    'XGROUP SETID >x g 0',
    ...['XGROUP CREATECONSUMER >x g new', 'XGROUP DELCONSUMER >x g c', 'XINFO CONSUMERS <x g'],
    'XACK >x g 1-1',
    'XCLAIM >x g d 0 1-1',
    'XAUTOCLAIM >x g d 0 0',
  ],
  ...['XREADGROUP GROUP g d COUNT 9 STREAMS >x >', 'XLEN <x', 'XRANGE <x - +', 'XREVRANGE <x + -', 'XPENDING <x g'],
  ...['XREAD COUNT 9 STREAMS <x <none 0 0', 'XREAD BLOCK 9 STREAMS <x 0', 'XINFO STREAM <x', 'XINFO GROUPS <x'],
  ...[
    'DEL >v >h',
    'UNLINK >v >h',
    'EXPIRE >v 9',
    'PEXPIRE >v 9000',
    'EXPIREAT >v 9999999999',
    'PEXPIREAT >v 9999999999999',
  ],
  ...['PERSIST >w', 'EXISTS <v <h', 'TOUCH <v <h', 'TYPE <v', 'TTL <v', 'PTTL <v', 'EXPIRETIME <v', 'PEXPIRETIME <v'],
  ...[
    'OBJECT IDLETIME <v',
    'OBJECT REFCOUNT <v',
    'OBJECT ENCODING <v',
    'RENAME >l >new',
    'RENAMENX >v >new',
    'MOVE >v 1',
    'COPY <h >new',
    'COPY <v >new',
  ],
  // The value is `v36811`, whose checksum has only letters and digits.
  ...['DUMP <v', 'RESTORE >new 0 \x00\x06v36811\t\x00RK7U6p]h', 'RESTORE >v 0 \x00\x06v36811\t\x00RK7U6p]h REPLACE'],
  ...['MEMORY USAGE <v', 'WATCH <v'],
  ...['EVAL_RO return(redis.call("GET",KEYS[1])) 1 <v', 'EVAL return(redis.call("SET",KEYS[1],1)) 1 >v'],
  ...['DELEX >v IFEQ 5', 'DELIFEQ >v 5', 'MSETEX 2 >v 1 >w 2 EX 9', 'XDELEX >x IDS 1 1-1', 'XACKDEL >x g IDS 1 1-1'],
  ...['HEXPIRE >h 9 FIELDS 1 f', 'HPEXPIRE >h 9000 FIELDS 1 f', 'HEXPIREAT >h 9999999999 FIELDS 1 f'],
  ...['HPEXPIREAT >h 9999999999999 FIELDS 1 f', 'HTTL <h FIELDS 1 f', 'HPTTL <h FIELDS 1 f', 'HPERSIST >e FIELDS 1 f'],
  ...['HEXPIRETIME <h FIELDS 1 f', 'HPEXPIRETIME <h FIELDS 1 f', 'HGETDEL >h FIELDS 1 f', 'HGETEX >h EX 9 FIELDS 1 f'],
  'HSETEX >h EX 9 FIELDS 1 f 3',
  ...['FCALL_RO read 1 <v', 'FCALL write 1 >v'],
];

/** Commands that run scripts by their digest are those without it in all else. `OBJECT FREQ` returns an error by default. */
export const withoutSample: ReadonlySet<string> = new Set(['evalsha', 'evalsha_ro', 'object|freq']);
