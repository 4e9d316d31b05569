// Cases of plain commands and scripts. `setUp(client, n, tools)` fills the store, and returns the operation.
export const list = (length, make) => Array.from({ length }, (_, i) => make(i));
const text = (bytes) => 'x'.repeat(bytes);
const epochMs = 1_790_000_000_000;

/** Runs a pipeline or transaction, and throws its first error. */
async function all(batch) {
  for (const [error] of await batch.exec()) if (error) throw error;
}

async function inSlices(n, send) {
  for (let from = 0; from < n; from += 500) await send(list(Math.min(500, n - from), (i) => from + i));
}

const items = (words, make) => (redis, n) =>
  inSlices(n, (slice) => redis.call(...words.split(' '), ...slice.flatMap(make)));
const each = (make) => (redis, n) => inSlices(n, (slice) => all(redis.pipeline(slice.map(make))));
const both = (first, second) => (redis, n) => first(redis, n).then(() => second(redis, n));

const nothing = async () => {};
const value = (redis, n) => redis.set('k', text(n));
const keys = items('MSET', (i) => [`user:${i}`, text(100)]);
const hash = items('HSET k', (i) => [`field:${i}`, text(30)]);
const elements = items('RPUSH k', (i) => [`element:${i}`]);
const set = items('SADD k', (i) => [`member:${i}`]);
const twoSets = both(
  set,
  items('SADD other', (i) => [`member:${2 * i}`]),
);
const sorted = items('ZADD k', (i) => [epochMs + i, `member:${i}`]);
const twoSorted = both(
  sorted,
  items('ZADD other', (i) => [i, `member:${2 * i}`]),
);
const stream = each((i) => ['xadd', 'k', `${i + 1}-0`, 'event', 'completed', 'jobId', i, 'data', text(50)]);
const group = both(stream, (redis) => redis.xgroup('CREATE', 'k', 'g', '0'));
const pending = both(group, (redis) => redis.xreadgroup('GROUP', 'g', 'c', 'STREAMS', 'k', '>'));
const visitors = both(
  items('PFADD k', (i) => [`a${i}`]),
  items('PFADD other', (i) => [`b${i}`]),
);
const places = items('GEOADD k', (i) => [13 + ((i * 7919) % 1000) / 1000, 52 + ((i * 104_729) % 997) / 997, `p${i}`]);
const document = (redis, n) =>
  redis.set('k', JSON.stringify(list(n, (id) => ({ id, name: `item ${id}`, price: id + 0.99 }))));

/** `run(client, n, i)` is called many times, with i = 0, 1, … */
function repeated(name, size, fill, run) {
  return { name, size, setUp: (redis, n) => fill(redis, n).then(() => (i) => run(redis, n, i)) };
}
const single = (...args) => ({ ...repeated(...args), isOnce: true });

async function scanAll(next) {
  let cursor = '0';
  do [cursor] = await next(cursor);
  while (cursor !== '0');
}

/** A case with n further connections, each of which is given to `use`. */
function withClients(name, size, fill, use, run) {
  async function setUp(redis, n, { connect, atEnd }) {
    await fill(redis, 1);
    for (let i = 0; i < n; i++) {
      const client = connect();
      atEnd(() => client.disconnect());
      await client.ping();
      use(client, i).catch(nothing);
    }
    return (i) => run(redis, n, i);
  }
  return { name, size, setUp };
}
const untilClosed = (call) => async (client, i) => {
  for (;;) await call(client, i);
};

const fixedWindow = `redis.call('set', KEYS[1], 0, 'EX', 60, 'NX')
  return { redis.call('incrby', KEYS[1], 1), redis.call('pttl', KEYS[1]) }`;
const slidingWindow = `redis.call('zremrangebyscore', KEYS[1], 0, ARGV[1] - ARGV[2])
  redis.call('zadd', KEYS[1], ARGV[1], 'request:' .. ARGV[1])
  redis.call('pexpire', KEYS[1], 60000)
  return redis.call('zcard', KEYS[1])`;
const tokenBucket = `local old = redis.call('hmget', KEYS[1], 'tokens', 'at')
  redis.call('hset', KEYS[1], 'tokens', (tonumber(old[1]) or 1e6) - 0.37, 'at', ARGV[1] / 1000)
  return redis.call('expire', KEYS[1], 60)`;
const editDocument = `local all = cjson.decode(redis.call('get', KEYS[1]))
  all[1].id = all[1].id + 1
  return redis.call('set', KEYS[1], cjson.encode(all))`;
const deleteByPattern = `for _, key in ipairs(redis.call('keys', ARGV[1])) do redis.call('del', key) end`;
const slide = (redis, n, i) =>
  redis
    .multi()
    .zremrangebyscore('k', 0, epochMs + i)
    .zadd('k', epochMs + n + i, `member:${n + i}`)
    .pexpire('k', 60_000);

export const commandCases = [
  repeated('SET, 100 bytes', 1, nothing, (redis) => redis.set('k', text(100), 'EX', 600)),
  repeated('INCRBYFLOAT', 1, nothing, (redis) => redis.incrbyfloat('k', 0.1)),
  repeated('MGET of n keys', 100, keys, (redis, n) => redis.mget(list(n, (i) => `user:${i}`))),
  repeated('pipeline of n SETEX', 100, nothing, (redis, n) =>
    all(redis.pipeline(list(n, (i) => ['setex', i, 600, text(100)]))),
  ),
  repeated(
    'pipeline of n HGETALL',
    100,
    each((i) => ['hset', i, ...list(20, (j) => `word:${j}`)]),
    (redis, n) => all(redis.pipeline(list(n, (i) => ['hgetall', i]))),
  ),
  repeated('SCAN MATCH through n keys', 10_000, keys, (redis) =>
    scanAll((at) => redis.scan(at, 'MATCH', 'user:99*', 'COUNT', 1000)),
  ),
  repeated(
    'SCAN, one page of ten among n keys',
    3_000,
    keys,
    async (redis) => ([redis.cursor] = await redis.scan(redis.cursor ?? 0)),
  ),
  repeated('KEYS among n keys', 10_000, keys, (redis) => redis.keys('user:99*')),
  repeated('KEYS in an empty database beside n keys', 10_000, keys, (redis) =>
    all(redis.pipeline().select(1).keys('*').select(0)),
  ),
  repeated('INFO with n keys', 10_000, keys, (redis) => redis.info()),
  single('DEL of n keys', 5_000, keys, (redis, n) => redis.del(list(n, (i) => `user:${i}`))),
  single('DEL of a hash with n fields', 10_000, hash, (redis) => redis.del('k')),
  single('FLUSHDB with n keys', 10_000, keys, (redis) => redis.flushdb()),

  repeated('HGETALL of n fields', 100, hash, (redis) => redis.hgetall('k')),
  repeated('HSET of n fields', 50, hash, (redis, n, i) => redis.hset('k', ...list(n, (j) => [`field:${j}`, i]).flat())),
  repeated('HSET of a field with n bytes', 20_000, nothing, (redis, n, i) => redis.hset('k', 'f', text(n) + i)),
  repeated(
    'HGET of a field with n bytes',
    20_000,
    (redis, n) => redis.hset('k', 'f', text(n)),
    (redis) => redis.hgetBuffer('k', 'f'),
  ),
  repeated('HINCRBY among n fields', 100, hash, (redis) => redis.hincrby('k', 'count', 1)),
  repeated('HEXPIRE among n fields', 100, hash, (redis, n, i) =>
    redis.call('HEXPIRE', 'k', 600, 'FIELDS', 1, `field:${i % n}`),
  ),
  repeated('HSCAN through n fields', 1_000, hash, (redis) =>
    scanAll((at) => redis.hscan('k', at, 'MATCH', '*99', 'COUNT', 1000)),
  ),

  repeated('LRANGE of n elements', 500, elements, (redis) => redis.lrange('k', 0, -1)),
  repeated('LPUSH and LTRIM to n elements', 100, elements, (redis, n, i) =>
    all(
      redis
        .multi()
        .lpush('k', i)
        .ltrim('k', 0, n - 1),
    ),
  ),
  repeated('LREM among n elements', 5_000, elements, (redis) =>
    all(redis.multi().rpush('k', 'element:last').lrem('k', 0, 'element:last')),
  ),
  repeated('LPOS among n elements', 5_000, elements, (redis, n) => redis.lpos('k', `element:${n - 1}`)),
  repeated(
    'LPUSH and RPOP, n bytes',
    10_000,
    (redis, n) =>
      redis.rpush(
        'k',
        list(20, () => text(n)),
      ),
    (redis, n) => redis.lpush('k', text(n)).then(() => redis.rpopBuffer('k')),
  ),
  repeated(
    'LREM among n elements of 2 KB',
    200,
    items('RPUSH k', (i) => [1e6 + i + text(2000)]),
    (redis, n) =>
      all(
        redis
          .multi()
          .rpush('k', 1e6 + n + text(2000))
          .lrem('k', 1, 1e6 + n + text(2000)),
      ),
  ),
  single('LTRIM of half of n elements', 10_000, elements, (redis, n) => redis.ltrim('k', 0, n / 2)),
  repeated('SORT of n elements', 500, elements, (redis) => redis.sort('k', 'ALPHA', 'LIMIT', 0, 20)),

  repeated('SMEMBERS of n members', 500, set, (redis) => redis.smembers('k')),
  repeated('SINTER of n members', 100, twoSets, (redis) => redis.sinter('k', 'other')),
  repeated('SUNIONSTORE of n members', 1_000, twoSets, (redis) => redis.sunionstore('result', 'k', 'other')),
  repeated('SRANDMEMBER 10 of n members', 1_000, set, (redis) => redis.srandmember('k', 10)),

  repeated('ZRANGEBYSCORE of n members', 500, sorted, (redis) => redis.zrangebyscore('k', 0, '+inf', 'WITHSCORES')),
  repeated('ZINCRBY, rank and top ten of n', 5_000, sorted, (redis, n, i) =>
    all(
      redis
        .pipeline()
        .zincrby('k', 7, `member:${i % n}`)
        .zrevrank('k', 'member:1')
        .zrevrange('k', 0, 9, 'WITHSCORES'),
    ),
  ),
  repeated('ZADD of n members with one score', 100, nothing, (redis, n) =>
    all(
      redis
        .multi()
        .del('k')
        .zadd('k', ...list(n, (i) => [0, `word:${i}`]).flat()),
    ),
  ),
  repeated(
    'ZADD and ZPOPMIN, members of n bytes',
    1_000,
    (redis, n) => items('ZADD k', (i) => [i, i + text(n)])(redis, 100),
    (redis, n, i) => redis.zadd('k', 100 + i, 100 + i + text(n)).then(() => redis.zpopmin('k')),
  ),
  repeated('ZUNIONSTORE of n members', 1_000, twoSorted, (redis) => redis.zunionstore('result', 2, 'k', 'other')),
  single('ZREMRANGEBYSCORE of a tenth of n', 10_000, sorted, (redis, n) =>
    redis.zremrangebyscore('k', 0, epochMs + n / 10),
  ),

  repeated('limiter: fixed window', 1, nothing, (redis) => redis.eval(fixedWindow, 1, 'k')),
  repeated('limiter: token bucket', 1, nothing, (redis, _, i) => redis.eval(tokenBucket, 1, 'k', epochMs + i)),
  repeated('limiter: window of n, script', 100, sorted, (redis, n, i) =>
    redis.eval(slidingWindow, 1, 'k', epochMs + n + i, n),
  ),
  repeated('limiter: window of n, MULTI with ZCARD', 100, sorted, (redis, n, i) => all(slide(redis, n, i).zcard('k'))),
  repeated('limiter: window of n, MULTI with ZRANGE', 100, sorted, (redis, n, i) =>
    all(slide(redis, n, i).zrange('k', 0, -1, 'WITHSCORES')),
  ),
  repeated('script: edit JSON with n objects', 100, document, (redis) => redis.eval(editDocument, 1, 'k')),
  repeated('script: GET of n bytes', 200_000, value, (redis) =>
    redis.evalBuffer(`return redis.call('get', KEYS[1])`, 1, 'k'),
  ),
  single('script: delete a tenth of n keys by pattern', 10_000, keys, (redis) =>
    redis.eval(deleteByPattern, 0, 'user:*7'),
  ),

  repeated('XADD with MAXLEN ~ n', 1_000, stream, (redis, n) =>
    redis.xadd('k', 'MAXLEN', '~', n, '*', 'data', text(50)),
  ),
  repeated('XRANGE of n entries', 100, stream, (redis) => redis.xrange('k', '-', '+')),
  single('XTRIM of half of n entries', 5_000, stream, (redis, n) => redis.xtrim('k', 'MAXLEN', n / 2)),
  repeated('XREADGROUP and XACK of n entries', 50, group, async (redis, n) => {
    await redis.xreadgroup('GROUP', 'g', 'c', 'COUNT', n, 'STREAMS', 'k', '>');
    await redis.xack('k', 'g', ...list(n, (i) => `${i + 1}-0`));
    await redis.xgroup('SETID', 'k', 'g', '0');
  }),
  repeated('XPENDING IDLE among n entries', 1_000, pending, (redis) =>
    redis.xpending('k', 'g', 'IDLE', 1e7, '-', '+', 10),
  ),
  repeated('XAUTOCLAIM, none idle of n entries', 100, pending, (redis) => redis.xautoclaim('k', 'g', 'd', 1e7, '0')),
  repeated('XINFO GROUPS with n entries', 1_000, pending, (redis) => redis.xinfo('GROUPS', 'k')),

  repeated('PFADD among n visitors', 1_000, visitors, (redis, n, i) => redis.pfadd('k', `c${i % n}`)),
  repeated('PFCOUNT of n visitors', 1_000, visitors, (redis) => redis.pfcount('k')),
  repeated('PFCOUNT of two keys with n visitors', 1_000, visitors, (redis) => redis.pfcount('k', 'other')),
  repeated('BITCOUNT of n bytes', 125_000, value, (redis) => redis.bitcount('k')),
  repeated('BITOP of n bytes', 125_000, value, (redis) => redis.bitop('AND', 'result', 'k', 'k')),
  repeated('GEOSEARCH among n places', 5_000, places, (redis) =>
    redis.geosearch('k', 'FROMLONLAT', 13.5, 52.5, 'BYRADIUS', 5, 'km', 'ASC', 'COUNT', 20),
  ),

  withClients(
    'RPUSH with n waiting clients',
    50,
    nothing,
    untilClosed((c) => c.blpop('k', 0)),
    (redis) => redis.rpush('k', 'x'),
  ),
  withClients(
    'XADD with n waiting consumers',
    50,
    group,
    untilClosed((c, i) => c.xreadgroup('GROUP', 'g', i, 'BLOCK', 0, 'NOACK', 'STREAMS', 'k', '>')),
    (redis) => redis.xadd('k', '*', 'a', 'b'),
  ),
  withClients(
    'XADD with n waiting readers',
    20,
    stream,
    untilClosed((c) => c.xread('BLOCK', 0, 'STREAMS', 'k', '$')),
    (redis) => redis.xadd('k', '*', 'a', 'b'),
  ),
  withClients(
    'PUBLISH to n subscribers',
    20,
    nothing,
    (c) => c.subscribe('news'),
    (redis) => redis.publish('news', text(200)),
  ),
  withClients('CLIENT LIST with n clients', 20, nothing, nothing, (redis) => redis.client('LIST')),
  {
    name: 'connect, GET and quit',
    size: 1,
    setUp:
      (_, __, { connect }) =>
      async () => {
        const client = connect();
        await client.get('k');
        await client.quit();
      },
  },
];
