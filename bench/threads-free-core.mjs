// What an I/O thread gives one node if a core is free, beside a node without threads in the same run. The load comes from this process,
// and is cheap: pipelines of 200 Redis GETs on 16 connections, which are replaced each second. Needs Linux and the newest Node.js 24
// or later. Options: --rounds N (7), --level linearizable (local)
import { connect } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Bench, median, processorMs } from './cluster.mjs';
import { answerOf, http } from './requests.mjs';

const { values } = parseArgs({
  options: { rounds: { type: 'string', default: '7' }, level: { type: 'string', default: 'local' } },
});
const [connections, depth, value] = [16, 200, 'x'.repeat(100)];
const pipeline = Buffer.from('*2\r\n$3\r\nGET\r\n$3\r\nkey\r\n'.repeat(depth));
const replyBytes = depth * `$${value.length}\r\n${value}\r\n`.length;
const buffer = Buffer.alloc(65_536);

const kinds = {
  'no threads': [],
  '1 thread, auto': ['--io-threads', '1'],
  '1 thread, always': ['--io-threads', '1', '--io-threads-mode', 'always'],
};

const bench = new Bench();
try {
  const nodes = [];
  for (const flags of Object.values(kinds))
    nodes.push(
      ...(await bench.cluster(() => ['--resp', '--read-consistency', values.level, ...flags], [], { count: 1 })),
    );
  for (const node of nodes) {
    await answerOf(node.rpc, http('POST /key', value));
    await measure(node);
  }
  const [plain, auto, always] = nodes;
  const results = [];
  for (let round = 0; round < Number(values.rounds); round++) {
    // The node needs some seconds of load to add its thread, and some more to find the share of the main thread.
    for (let second = 0; second < 10 && (await servingOf(auto)) === 0; second++) await measure(auto);
    for (let second = 0; second < (round === 0 ? 7 : 2); second++) await measure(auto);
    const [first, second, third] = [await measure(auto), await measure(plain), await measure(always)];
    results.push([second, first, third]);
  }
  console.log(`One node, ${values.level} reads, medians of ${values.rounds} interleaved rounds\n`);
  row('', 'GETs a second', 'relative', 'cores used', 'threads serving');
  for (const [at, name] of Object.keys(kinds).entries()) {
    const of = (figure) => median(results.map((measured) => figure(measured[at], measured[0])));
    const relative = of(({ rate }, first) => rate / first.rate);
    const cores = of((one) => one.cores);
    row(
      name,
      Math.round(of(({ rate }) => rate)),
      relative.toFixed(2),
      cores.toFixed(2),
      of((one) => one.serving),
    );
  }
} finally {
  bench.end();
}

/** One second of load on new connections. */
async function measure({ rpc, child }) {
  let done = 0;
  const sockets = Array.from({ length: connections }, () => {
    let missingBytes = replyBytes;
    const callback = (bytes) => {
      missingBytes -= bytes;
      if (missingBytes > 0) return;
      missingBytes = replyBytes;
      done += depth;
      socket.write(pipeline);
    };
    const socket = connect({ port: rpc, host: '127.0.0.1', noDelay: true, onread: { buffer, callback } });
    socket.write(pipeline);
    return socket;
  });
  const [cpuMs, startMs] = [processorMs(child), performance.now()];
  await pause(1_000);
  const ms = performance.now() - startMs;
  for (const socket of sockets) socket.destroy();
  const [rate, cores] = [(done / ms) * 1_000, (processorMs(child) - cpuMs) / ms];
  return { rate, cores, serving: await servingOf({ rpc }) };
}

async function servingOf({ rpc }) {
  const text = await (await fetch(`http://127.0.0.1:${rpc}/-/metrics`)).text();
  return Number(/^dcache_io_threads_serving (\d+)/m.exec(text)?.[1] ?? 0);
}

function row(name, ...cells) {
  console.log(name.padEnd(18) + cells.map((cell) => String(cell).padStart(17)).join(''));
}
