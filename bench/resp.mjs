// Measures the server's CPU time per Redis command in a full cache, as a multiple of redis-server's. The servers take
// turns, and warm up before each row. The figures are means, because a median would hide full garbage collections.
// For three nodes, they are for the leader and the slower follower. Needs Linux; NEW_REDIS_SERVER selects Redis.
//
//   --setups one,three,embedded
//   --sizes 100,10000,100000,1000000   values vary from 0.5 to 1.5 times each size
//   --rows SET,GET                     or other names from `rows`, `collections` or `all`. Rows without values run only with small sizes
//   --items 10,100,1000                items in each reply of the `collections` rows, which have --item-bytes 16 each
//   --pipelines 16,1                   commands per pipeline. Large values use no pipelines
//   --rounds 3   --seconds 1   --via follower   --profile DIRECTORY
import { once } from 'node:events';
import { connect } from 'node:net';
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ownLib, startEmbedded } from './aging/stores.mjs';
import { Bench, byRole, numbers, optionsOf, processorUs } from './cluster.mjs';
import { ask, encoded, startRedis } from './redis.mjs';

const values = optionsOf({
  setups: 'one,three,embedded',
  sizes: '100,10000,100000,1000000',
  rows: 'SET,GET',
  items: '10,100,1000',
  'item-bytes': '16',
  pipelines: '16,1',
  rounds: '3',
  seconds: '1',
  via: 'leader',
  profile: '',
});
const cacheBytes = 128 * 2 ** 20;
const isLarge = (size) => size > 1_000;
/** A window ends after so many commands, even if its time is not over. So lists and streams stay bounded. */
const maxCommands = 200_000;
/** When the first connections close, V8 discards much of the compiled code. So the warm-up has several windows. */
const warmWindows = 3;

let seed = 1;
const random = (below) => {
  seed = (Math.imul(seed, 1_664_525) + 1_013_904_223) >>> 0;
  return (seed >>> 8) % below;
};
const value = 'v'.repeat(100);
const element = 'e'.repeat(16);
const filler = Buffer.alloc(1.5 * Math.max(...numbers(values.sizes)), 'value');
/** The number of keys that the reading rows use. They take at most an eighth of the cache. */
const keyCount = (size) => Math.min(10_000, Math.ceil(cacheBytes / 8 / size));
const anyKey = (size) => `key:${random(keyCount(size))}`;
const set = (key, size) => ['SET', key, filler.subarray(0, size / 2 + random(size))];

/** The commands of one request, for the rows that depend on the value size. `SET` writes new keys, so it evicts. */
const sizedRows = {
  SET: (size) => [[...set(`new:${random(2 ** 24)}`, size), 'EX', '3600']],
  GET: (size) => [['GET', anyKey(size)]],
  EXPIRE: (size) => [['EXPIRE', anyKey(size), '1000']],
  GETEX: (size) => [['GETEX', anyKey(size), 'EX', '1000']],
  STRLEN: (size) => [['STRLEN', anyKey(size)]],
  APPEND: (size) => [['APPEND', anyKey(size), 'x']],
  SETRANGE: (size) => [['SETRANGE', anyKey(size), String(random(size / 4)), 'changed']],
  SETBIT: (size) => [['SETBIT', anyKey(size), String(random(size)), String(random(2))]],
  RENAME: (size) => {
    const key = anyKey(size);
    return [['MULTI'], ['RENAME', key, 'renamed'], ['RENAME', 'renamed', key], ['EXEC']];
  },
};
const times = (count, make) => Array.from({ length: count }, (_, at) => make(at));
const itemAt = (at) => `${at}:`.padEnd(Number(values['item-bytes']), 'x');
const collectionCount = 20;
/** The commands that fill a key with `items` items. */
const fillers = {
  hash: (key, items) => times(items, (at) => ['HSET', key, `field:${at}`, itemAt(at)]),
  list: (key, items) => times(items, (at) => ['RPUSH', key, itemAt(at)]),
  set: (key, items) => times(items, (at) => ['SADD', key, itemAt(at)]),
  ranks: (key, items) => times(items, (at) => ['ZADD', key, String(1.8e12 + 977 * at), itemAt(at)]),
  stream: (key, items) => times(items, (at) => ['XADD', key, '*', 'event', 'completed', 'data', itemAt(at)]),
  strings: (key, items) => times(items, (at) => ['SET', `${key}:${at}`, itemAt(at)]),
};
const mget = (key, items) => [['MGET', ...times(items, (at) => `${key}:${at}`)]];
/** Rows that return many items. With `toHttp`, a node gets that request instead, and no server gets pipelines. */
const collectionRows = {
  HGETALL: { fill: fillers.hash, read: (key) => [['HGETALL', key]] },
  LRANGE: { fill: fillers.list, read: (key) => [['LRANGE', key, '0', '-1']] },
  SMEMBERS: { fill: fillers.set, read: (key) => [['SMEMBERS', key]] },
  ZRANGE: { fill: fillers.ranks, read: (key) => [['ZRANGE', key, '0', '-1', 'WITHSCORES']] },
  XRANGE: { fill: fillers.stream, read: (key) => [['XRANGE', key, '-', '+']] },
  'HGETALL+EXPIRE': {
    fill: fillers.hash,
    read: (key) => [
      ['HGETALL', key],
      ['EXPIRE', key, '3600'],
    ],
  },
  MGET: { fill: fillers.strings, read: mget },
  HTTP: {
    fill: fillers.strings,
    read: mget,
    toHttp: ([[, ...keys]]) => `GET /-/values?key=${keys.join('&key=')} HTTP/1.1\r\nHost: localhost\r\n\r\n`,
  },
};
const rows = {
  ...sizedRows,
  INCR: () => [['INCR', 'counter']],
  LPUSH: () => [['LPUSH', 'list', element]],
  RPOP: () => [['RPOP', 'list']],
  HSET: () => [['HSET', 'hash', `field:${random(10_000)}`, element]],
  SADD: () => [['SADD', 'set', `member:${random(10_000)}`]],
  ZADD: () => [['ZADD', 'ranks', String(random(1_000_000)), `member:${random(10_000)}`]],
  XADD: () => [['XADD', 'stream', '*', 'field', element]],
  MULTI: () => [
    ['MULTI'],
    ['SET', `key:${random(10_000)}`, value],
    ['INCR', 'counter'],
    ['HSET', `hash:${random(1_000)}`, `field:${random(10)}`, element],
    ['EXEC'],
  ],
  'SET+GET': () => {
    const key = `key:${random(10_000)}`;
    return [
      ['SET', key, value],
      ['GET', key],
    ];
  },
  EVAL: () => [['EVAL', "return redis.call('INCR', KEYS[1])", '1', `counter:${random(10_000)}`]],
};

/** A full cache could evict the keys of these rows, so they run last, in a cache that holds only their keys. */
const needsKeys = (name) => name in collectionRows || (name in sizedRows && name !== 'SET');

/** Runs before each window of a row. */
async function prepare({ name, size, items }, port) {
  if (name === 'LPUSH' || name === 'RPOP') await ask(port, ['DEL', 'list']);
  if (name === 'XADD') await ask(port, ['DEL', 'stream']);
  if (needsKeys(name)) {
    await ask(port, ['FLUSHALL']);
    const commands = items
      ? times(collectionCount, (at) => collectionRows[name].fill(`key${at}`, items)).flat()
      : times(keyCount(size), (at) => set(`key:${at}`, size));
    await sendAll(port, commands.length, (at) => commands[at]);
  }
  if (name !== 'RPOP') return;
  const fill = ['LPUSH', 'list', ...Array(3_000).fill(element)];
  for (let size = 0; size < maxCommands + 6_000; size += 3_000) await ask(port, fill);
}

/** Returns a function that counts the complete replies in the chunks of one connection. It throws for an error or a null. */
function replyCounter() {
  let rest;
  let open = 0;
  let skippedBytes = 0;
  return (chunk) => {
    const bytes = rest ? Buffer.concat([rest, chunk]) : chunk;
    let at = skippedBytes;
    let count = at > 0 && at <= bytes.length && open === 0 ? 1 : 0;
    while (at < bytes.length) {
      let end = at + 1;
      let number = 0;
      for (; end < bytes.length && bytes[end] !== 10; end++)
        if (bytes[end] !== 13) number = number * 10 + bytes[end] - 48;
      if (end >= bytes.length) break;
      const type = bytes[at];
      if (type === 45 || bytes[at + 1] === 45) throw new Error(`the server answers ${bytes.subarray(at, end)}`);
      const next = end + 1 + (type === 36 ? number + 2 : 0);
      open = Math.max(open, 1) - 1 + (type === 42 ? number : 0);
      if (open === 0 && next <= bytes.length) count++;
      at = next;
    }
    skippedBytes = Math.max(0, at - bytes.length);
    rest = at < bytes.length ? Buffer.from(bytes.subarray(at)) : undefined;
    return count;
  };
}

/** Counts the responses of `/-/values`, of which only one is under way. It throws for an error. */
function countValues(chunk) {
  if (chunk.includes('"error"')) throw new Error(`the server answers ${chunk}`);
  return Number(chunk.at(-1) === 10 && chunk.at(-2) === 125);
}

/** Encodes commands as text, except for large values, which would be too expensive to copy. */
function partsOf(commands) {
  const parts = [''];
  for (const words of commands) {
    parts.push(`${parts.pop()}*${words.length}\r\n`);
    for (const word of words) {
      const head = `${parts.pop()}$${word.length}\r\n`;
      parts.push(...(isLarge(word.length) ? [head, word, '\r\n'] : [`${head}${word}\r\n`]));
    }
  }
  return parts;
}

/** Sends the pipelines that `next` returns, each after the previous one's replies, until it returns false. */
function sendPipelines(socket, next, toHttp) {
  return new Promise((done, fail) => {
    const count = toHttp ? countValues : replyCounter();
    let missing = 0;
    const send = () => {
      const commands = next();
      if (!commands) return done();
      missing = commands.length;
      socket.cork();
      for (const part of toHttp ? [toHttp(commands)] : partsOf(commands)) socket.write(part);
      socket.uncork();
    };
    socket.on('error', fail).setTimeout(20_000, () => fail(new Error(`port ${socket.remotePort} does not reply`)));
    socket.on('data', (chunk) => {
      try {
        missing -= count(chunk);
        if (missing === 0) send();
      } catch (error) {
        fail(error);
      }
    });
    send();
  });
}

async function sendAll(port, count, commandOf) {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true });
  const commands = Array.from({ length: count }, (_, at) => commandOf(at));
  await sendPipelines(socket, () => commands.length > 0 && commands.splice(0, 100));
  socket.destroy();
}

/** Sends requests until the time or the number is reached. Returns the CPU time of each node, and the number of requests. */
async function window(nodes, row) {
  const { name, size, items, depth } = row;
  const toHttp = nodes[0].isRedis ? undefined : collectionRows[name]?.toHttp;
  const port = (values.via === 'follower' ? nodes.at(-1) : nodes[0]).rpc;
  await prepare(row, port);
  const sockets = Array.from({ length: isLarge(size) ? 8 : 50 }, () =>
    connect({ port, host: '127.0.0.1', noDelay: true }),
  );
  // The first command of a connection costs more.
  for (const socket of sockets) socket.write(toHttp ? toHttp(mget('key0', 1)) : encoded(['PING']));
  await Promise.all(sockets.map((socket) => once(socket, 'data')));
  let count = 0;
  const before = nodes.map(({ child }) => processorUs(child));
  const endMs = performance.now() + values.seconds * 1_000;
  const next = () => {
    if (count >= maxCommands || performance.now() >= endMs) return false;
    count += depth;
    return times(depth, () =>
      items ? collectionRows[name].read(`key${random(collectionCount)}`, items) : rows[name](size),
    ).flat();
  };
  await Promise.all(sockets.map((socket) => sendPipelines(socket, next, toHttp)));
  // Followers apply the last entries a moment later.
  await sleep(20);
  const usedUs = nodes.map(({ child }, at) => processorUs(child) - before[at]);
  for (const socket of sockets) socket.destroy();
  return { usedUs, count };
}

/** Like `window`, with the leader first. Repeats the window if the leader has changed meanwhile. */
async function measure(members, row) {
  if (members.length === 1) return window(members, row);
  for (let tries = 0; tries < 5; tries++) {
    const nodes = await byRole(members);
    const result = await window(nodes, row);
    if ((await byRole(nodes))[0] === nodes[0]) return result;
  }
  throw new Error('the leader keeps changing; run the benchmark on a less busy machine');
}

const sum = (list) => list.reduce((all, one) => all + one, 0);
/** The time of one process for one request, over all windows. */
const mean = (windows, place) =>
  sum(windows.map(({ usedUs }) => usedUs[place])) / sum(windows.map(({ count }) => count));

async function printRow(servers, row) {
  const results = servers.map(() => []);
  for (let round = -warmWindows; round < values.rounds; round++)
    for (const [at, nodes] of servers.entries()) {
      // An embedded node has no HTTP API.
      if (nodes[0].isEmbedded && collectionRows[row.name]?.toHttp) continue;
      const result = await measure(nodes, row);
      if (round >= 0) results[at].push(result);
    }
  const redisUs = mean(results[0], 0);
  const cells = results.slice(1).map((windows) => {
    if (windows.length === 0) return '';
    const [leader, ...followers] = windows[0].usedUs.map((_, place) => mean(windows, place) / redisUs);
    const shown = followers.length === 0 ? [leader] : [leader, Math.max(...followers)];
    return shown.map((ratio) => ratio.toFixed(1)).join(' / ');
  });
  console.log(
    `| ${[row.name, row.items ? `${row.items} × ${values['item-bytes']}` : row.size, row.depth, redisUs.toFixed(1), ...cells].join(' | ')} |`,
  );
}

const bench = new Bench();
try {
  const nodeFlags = values.profile ? ['--cpu-prof', '--cpu-prof-dir', resolve(values.profile)] : [];
  const flags = () => ['--resp', '--drain', '0', '--max-bytes', String(cacheBytes)];
  const cluster = (count) => bench.cluster(flags, nodeFlags, { count, bin: resolve(ownLib, 'dcache-bin.js') });
  const setups = {
    one: () => cluster(1),
    three: () => cluster(3),
    embedded: async () => [
      { ...(await startEmbedded(bench, ownLib, { maxBytes: cacheBytes, eviction: 's3fifo' })), isEmbedded: true },
    ],
  };
  const redisFlags = ['--maxmemory', String(cacheBytes), '--maxmemory-policy', 'allkeys-lru'];
  const servers = [[{ ...(await startRedis(bench, redisFlags)), isRedis: true }]];
  for (const name of values.setups.split(',')) servers.push(await setups[name]());
  console.log(`| command | bytes | pipeline | Redis, µs | ${values.setups.replaceAll(',', ' | ')} |`);
  const groups = { all: Object.keys({ ...rows, ...collectionRows }), collections: Object.keys(collectionRows) };
  const names = values.rows.split(',').flatMap((name) => groups[name] ?? name);
  names.sort((one, other) => needsKeys(one) - needsKeys(other));
  for (const size of numbers(values.sizes)) {
    const chosen = names.filter((name) => name in sizedRows || !isLarge(size));
    for (const [{ rpc }] of chosen.every(needsKeys) ? [] : servers) {
      await ask(rpc, ['FLUSHALL']);
      await sendAll(rpc, (1.1 * cacheBytes) / (size + 50), (at) => set(`old:${at}`, size));
    }
    for (const name of chosen) {
      const { toHttp, fill } = collectionRows[name] ?? {};
      for (const items of fill ? numbers(values.items) : [undefined])
        for (const depth of isLarge(size) || toHttp ? [1] : numbers(values.pipelines))
          await printRow(servers, { name, size, items, depth });
    }
  }
  // A node writes its profile when it exits.
  for (const { child } of values.profile ? servers.flat().toReversed() : []) {
    child.kill('SIGTERM');
    await once(child, 'exit');
  }
} finally {
  bench.end();
}
