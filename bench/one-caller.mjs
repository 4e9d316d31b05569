// The latency of a caller that sends one command and waits, beside redis-server. Prints the tables of docs/performance.md, in which
// each time is a median in microseconds, with its ratio to Redis in the same round. Needs Linux, and a network namespace of its own
// for the count of TCP segments. Uses the bundle in lib/.
//
//   applications | servers   only this table
//   --rounds N               default 5
//   --other BIN              also compares SET with the program of another version
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { eventually, freePort } from '@dcache/testing';
import { Bench, median } from './cluster.mjs';
import { ask, encoded, startRedis } from './redis.mjs';

const { values: options, positionals } = parseArgs({
  options: { rounds: { type: 'string', default: '5' }, other: { type: 'string' } },
  allowPositionals: true,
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
      const segments = rounds[0][at].segments === undefined ? '' : `, ${of((one) => one.segments).toFixed(0)} segments`;
      return `${us.toFixed(us < 10 ? 1 : 0)}${at === 0 ? '' : ` (${ratio}×)`}${segments}`;
    });
    console.log(`| ${[name, ...texts].join(' | ')} |`);
  }
}

async function application(where) {
  const child = fork(pathOf('one-caller-application.mjs'), [where]);
  const [port] = await once(child, 'message');
  const tell = async (...order) => {
    child.send(order);
    return (await once(child, 'message'))[0];
  };
  return { child, port, tell };
}

async function applications(bench) {
  const redis = await application(`redis://127.0.0.1:${(await startRedis(bench)).rpc}`);
  const single = await application('{}');
  const peers = await Promise.all([0, 1, 2].map(async () => `127.0.0.1:${await freePort()}`));
  const three = await Promise.all(peers.map((listen) => application(JSON.stringify({ listen, peers, expect: 3 }))));
  const roles = await Promise.all(three.map(({ tell }) => tell('role')));
  const follower = three[roles.findIndex((role) => role !== 'leader')];
  for (const { tell } of [redis, single, follower]) await tell('fill');
  const ways = [
    [redis, 'plain'],
    ...[single, follower].flatMap((one) => ['plain', 'accelerated'].map((reader) => [one, reader])),
  ];
  const command = (order) =>
    ways.map(([{ tell }, reader]) => async (ms) => ({ us: await tell(order, reader, ms) }));
  const request = (writesEvery) =>
    ways.map(([{ port }, reader]) => async (ms) => {
      const { us } = await drive(
        port,
        (count) => `GET /${reader}/${writesEvery}/${count} HTTP/1.1\r\nhost: app\r\n\r\n`,
        ms,
      );
      return { us };
    });
  await print(
    ['ioredis', 'Redis', 'one instance', 'with `accelerate`', 'follower of three', 'with `accelerate`'],
    [
      ['`GET`', ...command('get')],
      ['web request with four reads; one in 20 writes twice', ...request(20)],
      ['web request with four reads and two writes', ...request(1)],
      ['`SET`', ...command('set')],
    ],
  );
  for (const { child } of [redis, single, ...three]) child.kill('SIGKILL');
}

async function servers(bench) {
  const [redis, ...replicas] = [await startRedis(bench), await startRedis(bench), await startRedis(bench)];
  for (const { rpc } of replicas) await ask(rpc, ['REPLICAOF', '127.0.0.1', String(redis.rpc)]);
  const isReplicated = async () => (await ask(redis.rpc, ['INFO', 'replication'])).match(/state=online/g)?.length === 2;
  await eventually('Redis has two replicas', isReplicated);
  const cluster = (level, bin = pathOf('../lib/dcache-bin.js')) =>
    bench.cluster(() => ['--resp', '--read-consistency', level], [], { bin });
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
  if (options.other === undefined) return;
  const other = await cluster('linearizable', options.other);
  await print(
    ['`SET`', 'other version', 'without leases', 'with leases'],
    ['leader', 'follower'].map((name, at) => [
      name,
      of(other[at], set),
      of(usual[at], set),
      withLeases(of(leased[at], set)),
    ]),
  );
}

for (const measure of [applications, servers]) {
  if (positionals.length > 0 && !positionals.includes(measure.name)) continue;
  const bench = new Bench();
  await measure(bench).finally(() => bench.end());
}
