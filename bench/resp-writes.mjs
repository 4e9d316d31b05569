// The CPU time of writes and of two reads through the Redis protocol, as a multiple of that of redis-server, with the same load on both in turn.
// Prints a table: for pipelines of 16 and for single commands, the leader of three nodes and its slower follower. The figures are
// means of the rounds, because a median would hide full garbage collections. Needs Linux.
// Options: --rows SET,ZADD   --pipelines 16,1   --rounds 3   --seconds 1   --connections 50   --nodes 3
//          --via follower (the clients use a follower)   --other BIN (another version in the same run)   --profile FOLDER
import { once } from 'node:events';
import { connect } from 'node:net';
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Bench, byRole, numbers, optionsOf, processorUs } from './cluster.mjs';
import { ask, encoded, startRedis } from './redis.mjs';

const values = optionsOf({
  ...{ nodes: '3', pipelines: '16,1', rows: '', rounds: '3', seconds: '1', connections: '50' },
  ...{ via: 'leader', other: '', profile: '' },
});
const [rounds, seconds, connections] = [values.rounds, values.seconds, values.connections].map(Number);
/** A window ends after so many commands, even if its time is not over. So lists and streams stay bounded. */
const maxCommands = 200_000;
/** V8 has compiled a path after about so many commands. */
const warmCommands = 50_000;
const maxWarmSeconds = 5;
/** When the first connections close, V8 discards much of the compiled code. So the warm-up has several windows. */
const warmWindows = 3;

let seed = 1;
const random = (below) => {
  seed = (Math.imul(seed, 1_664_525) + 1_013_904_223) >>> 0;
  return (seed >>> 8) % below;
};
const [value, element] = ['v'.repeat(100), 'e'.repeat(16)];

/** The commands of one request. */
const rows = {
  SET: () => [['SET', `key:${random(10_000)}`, value]],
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
  GET: () => [['GET', `key:${random(10_000)}`]],
  LRANGE: () => [['LRANGE', 'items', '0', '99']],
};

/** Runs before each window of a row. */
async function prepare(name, port) {
  if (name === 'LPUSH' || name === 'RPOP') await ask(port, ['DEL', 'list']);
  if (name === 'XADD') await ask(port, ['DEL', 'stream']);
  if (name === 'GET')
    await ask(port, ['MSET', ...Array.from({ length: 10_000 }, (_, at) => [`key:${at}`, value]).flat()]);
  if (name === 'LRANGE') await ask(port, ['LPUSH', 'items', ...Array(3_000).fill(element)]);
  if (name !== 'RPOP') return;
  const fill = ['LPUSH', 'list', ...Array(3_000).fill(element)];
  for (let size = 0; size < maxCommands + 6_000; size += 3_000) await ask(port, fill);
}

/** Returns a function that counts the complete replies in the chunks of one connection. It throws for an error or a null. */
function replyCounter() {
  let rest;
  let open = 0;
  return (chunk) => {
    const bytes = rest ? Buffer.concat([rest, chunk]) : chunk;
    let [at, count] = [0, 0];
    while (at < bytes.length) {
      let end = at + 1;
      let number = 0;
      for (; end < bytes.length && bytes[end] !== 10; end++)
        if (bytes[end] !== 13) number = number * 10 + bytes[end] - 48;
      if (end >= bytes.length) break;
      const type = bytes[at];
      if (type === 45 || bytes[at + 1] === 45) throw new Error(`the server answers ${bytes.subarray(at, end)}`);
      const next = end + 1 + (type === 36 ? number + 2 : 0);
      if (next > bytes.length) break;
      open = Math.max(open, 1) - 1 + (type === 42 ? number : 0);
      if (open === 0) count++;
      at = next;
    }
    rest = at < bytes.length ? Buffer.from(bytes.subarray(at)) : undefined;
    return count;
  };
}

/** Sends pipelines until the time or the number is reached. Returns the time of each process, and the number of requests. */
async function window({ port, children }, name, pipelines, depth, forSeconds, max = maxCommands) {
  await prepare(name, port);
  const expected = depth * rows[name]().length;
  const sockets = Array.from({ length: connections }, () => connect({ port, host: '127.0.0.1', noDelay: true }));
  await Promise.all(sockets.map((socket) => once(socket, 'connect')));
  // The first command of a connection costs more.
  await Promise.all(sockets.map((socket) => socket.write(encoded(['PING'])) && once(socket, 'data')));
  let sent = 0;
  const before = children.map(processorUs);
  const endMs = performance.now() + forSeconds * 1_000;
  const run = (socket) =>
    new Promise((done, fail) => {
      const count = replyCounter();
      let missing = 0;
      const send = () => {
        if (sent * depth >= max || performance.now() >= endMs) return done();
        missing = expected;
        socket.write(pipelines[sent++ % pipelines.length]);
      };
      socket.on('error', fail).setTimeout(20_000, () => fail(new Error(`port ${port} does not answer ${name}`)));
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
  await Promise.all(sockets.map(run));
  // Followers apply the last entries a moment later.
  await sleep(20);
  const times = children.map((child, at) => processorUs(child) - before[at]);
  for (const socket of sockets) socket.destroy();
  return { times, count: sent * depth };
}

/** As `window`, for Redis or a cluster. Repeats the window if the leader has changed meanwhile. */
async function measure(server, ...rest) {
  if (!server.nodes) return window(server, ...rest);
  for (let tries = 0; tries < 5; tries++) {
    const nodes = await byRole(server.nodes);
    const { rpc } = values.via === 'follower' ? nodes.at(-1) : nodes[0];
    const result = await window({ port: rpc, children: nodes.map(({ child }) => child) }, ...rest);
    if ((await byRole(nodes))[0] === nodes[0]) return result;
  }
  throw new Error('the leader changes again and again');
}

const sum = (list) => list.reduce((all, one) => all + one, 0);
/** The time of one process for one request, over all windows. */
const mean = (windows, place) => sum(windows.map(({ times }) => times[place])) / sum(windows.map(({ count }) => count));

const bench = new Bench();
try {
  const redis = await startRedis(bench);
  const servers = [{ port: redis.rpc, children: [redis.child] }];
  const flags = values.profile ? ['--cpu-prof', '--cpu-prof-dir', resolve(values.profile)] : [];
  for (const bin of values.other ? [undefined, resolve(values.other)] : [undefined])
    servers.push({
      nodes: await bench.cluster(() => ['--resp', '--drain', '0'], flags, { count: Number(values.nodes), bin }),
    });
  const depths = numbers(values.pipelines);
  const titles = depths.map((depth) => (depth === 1 ? 'no pipelines' : `pipelines of ${depth}`));
  console.log(
    `| | ${titles.map((title) => `${title}: Redis, µs | leader / follower${values.other ? ' | the other' : ''}`).join(' | ')} |`,
  );
  for (const name of values.rows?.split(',') ?? Object.keys(rows)) {
    const cells = [];
    for (const depth of depths) {
      const request = () => rows[name]().map(encoded).join('');
      const pipelines = Array.from({ length: Math.ceil(32_000 / depth) }, () =>
        Buffer.from(Array.from({ length: depth }, request).join('')),
      );
      const results = servers.map(() => []);
      for (const server of servers)
        for (let left = warmWindows; left > 0; left--)
          await measure(server, name, pipelines, depth, maxWarmSeconds, warmCommands * Math.min(depth, 4));
      for (let round = 0; round < rounds; round++)
        for (const [at, server] of servers.entries())
          results[at].push(await measure(server, name, pipelines, depth, seconds));
      const redisUs = mean(results[0], 0);
      cells.push(redisUs.toFixed(1));
      for (const windows of results.slice(1)) {
        const [leader, ...followers] = windows[0].times.map((_, place) => mean(windows, place) / redisUs);
        const shown = followers.length === 0 ? [leader] : [leader, Math.max(...followers)];
        cells.push(shown.map((ratio) => ratio.toFixed(1)).join(' / '));
      }
    }
    console.log(`| ${name} | ${cells.join(' | ')} |`);
  }
  // A node writes its profile when it ends.
  for (const { child } of values.profile ? servers[1].nodes.toReversed() : []) {
    child.kill('SIGTERM');
    await once(child, 'exit');
  }
} finally {
  bench.end();
}
