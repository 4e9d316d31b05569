// The latency of a caller that sends one command and waits, beside redis-server. Prints a table of docs/performance.md, in which
// each time is a median in microseconds, with its ratio to Redis in the same round. Needs Linux, and a network namespace of its own
// for the count of TCP segments. Uses the bundle in lib/.
//
//   --rounds N               default 5
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { eventually } from '#testing';
import { Bench, median } from './cluster.mjs';
import { ask, encoded, startRedis } from './redis.mjs';

const { values: options } = parseArgs({
  options: { rounds: { type: 'string', default: '5' } },
});
const pathOf = (file) => fileURLToPath(new URL(file, import.meta.url));
const roundMs = 500;
const warmUpMs = 2_500;

/** Sends `request(count)` after each reply. Resolves with the median time, and the TCP segments of a request. */
function drive(port, request, forMs, isWhole = () => true) {
  const segments = () =>
    Number(
      readFileSync('/proc/net/snmp', 'utf8')
        .match(/^Tcp:.*/gm)[1]
        .split(' ')[11],
    );
  const [times, endMs, before] = [[], performance.now() + forMs, segments()];
  let startMs;
  const send = () => {
    startMs = performance.now();
    socket.write(request(times.length));
  };
  const socket = connect({ port, host: '127.0.0.1', noDelay: true }, send);
  return new Promise((resolve, reject) =>
    socket.on('error', reject).on('data', (data) => {
      if (data[0] === 0x2d) return reject(new Error(String(data)));
      if (!isWhole(data)) return;
      times.push(1_000 * (performance.now() - startMs));
      if (performance.now() < endMs) return send();
      socket.destroy();
      resolve({ us: median(times), segments: (segments() - before) / times.length });
    }),
  );
}

/** Each row has a name and some measurements. The first one is the reference. */
async function print(head, rows) {
  console.log(`\n| ${head.join(' | ')} |\n|${'---|'.repeat(head.length)}`);
  for (const [name, ...cells] of rows) {
    for (const cell of cells) await cell(warmUpMs);
    const rounds = [];
    for (let round = 0; round < Number(options.rounds); round++) {
      const results = [];
      for (const cell of cells) results.push(await cell(roundMs));
      rounds.push(results);
    }
    const texts = cells.map((_, at) => {
      const of = (pick) => median(rounds.map((results) => pick(results[at], results[0])));
      const us = of((one) => one.us);
      const ratio = of((one, reference) => one.us / reference.us).toPrecision(2);
      const segments = `, ${of((one) => one.segments).toFixed(0)} segments`;
      return `${us.toFixed(us < 10 ? 1 : 0)}${at === 0 ? '' : ` (${ratio}×)`}${segments}`;
    });
    console.log(`| ${[name, ...texts].join(' | ')} |`);
  }
}

async function servers(bench) {
  const [redis, ...replicas] = [await startRedis(bench), await startRedis(bench), await startRedis(bench)];
  for (const { rpc } of replicas) await ask(rpc, ['REPLICAOF', '127.0.0.1', String(redis.rpc)]);
  const isReplicated = async () => (await ask(redis.rpc, ['INFO', 'replication'])).match(/state=online/g)?.length === 2;
  await eventually('Redis has two replicas', isReplicated);
  const cluster = (level) =>
    bench.cluster(() => ['--resp', '--read-consistency', level], [], { bin: pathOf('../lib/dcache-bin.js') });
  const [usual, leased] = [await cluster('linearizable'), await cluster('lease')];
  const [get, set] = [encoded(['GET', 'key']), encoded(['SET', 'key', 'v'.repeat(100)])];
  const script = encoded(['EVAL', "return redis.call('set', KEYS[1], 'v')", '1', 'other']);
  const of =
    ({ rpc }, request, isWhole) =>
    (ms) =>
      drive(rpc, () => request, ms, isWhole);
  const waiting = (request) => of(redis, request + encoded(['WAIT', '1', '0']), (data) => data.includes(':'));
  const both = (nodes, request) => nodes.slice(0, 2).map((node) => of(node, request));
  /** Each node is read every 20 ms meanwhile. */
  const withLeases = (measure) => async (ms) => {
    const sockets = leased.map(({ rpc }) => connect(rpc, '127.0.0.1').resume());
    const timer = setInterval(() => sockets.map((socket) => socket.write(encoded(['GET', 'other']))), 20);
    const result = await measure(ms);
    clearInterval(timer);
    for (const socket of sockets) socket.end();
    return result;
  };
  for (const { rpc } of [redis, usual[0], leased[0]]) await ask(rpc, ['SET', 'key', 'v'.repeat(100)]);
  await print(
    ['three servers', 'Redis', 'leader', 'follower'],
    [
      ['`GET` at the level `lease`', of(redis, get), ...both(leased, get)],
      ['`GET`, linearizable', of(redis, get), ...both(usual, get)],
      ['`SET`; Redis with `WAIT 1`', waiting(set), ...both(usual, set)],
      ['`SET` while all voters hold leases', waiting(set), ...both(leased, set).map(withLeases)],
      ['`EVAL` with one write; Redis with `WAIT 1`', waiting(script), ...both(usual, script)],
    ],
  );
}

const bench = new Bench();
await servers(bench).finally(() => bench.end());
