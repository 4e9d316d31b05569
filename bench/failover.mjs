// Measures failover: the time from `kill -9` of the leader until another node acknowledges a write. A cluster of three
// nodes, default timeouts, a new cluster for each run. Options: --runs N (10), --idle SECONDS without requests before the
// failure (0), --signal NAME (SIGKILL; SIGSTOP freezes the leader), --bin PATH (another program)
import { request } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Bench, median } from './cluster.mjs';

const { values } = parseArgs({
  options: {
    runs: { type: 'string', default: '10' },
    idle: { type: 'string', default: '0' },
    signal: { type: 'string', default: 'SIGKILL' },
    bin: { type: 'string' },
  },
});
const times = [];
for (let run = 0; run < Number(values.runs); run++) times.push(await failover());
console.log(
  `${values.signal} of the leader to the next acknowledged write, ms: ${times.map((time) => Math.round(time)).join(' ')}`,
);
console.log(`median ${Math.round(median(times))} ms of ${times.length} runs`);

async function failover() {
  const bench = new Bench();
  try {
    const [leader, other] = await bench.cluster(undefined, [], { bin: values.bin });
    await ask(other.rpc, 'POST', '/k', 'before');
    // The failure can be at any time between two heartbeats.
    if (values.idle !== '0') await sleep(1_000 * (Number(values.idle) + Math.random()));
    const start = performance.now();
    leader.child.kill(values.signal);
    // Sends one write at a time, and repeats it immediately after an error.
    while ((await ask(other.rpc, 'POST', '/k', 'after').catch(() => 0)) !== 200) await new Promise(setImmediate);
    return performance.now() - start;
  } finally {
    bench.end();
  }
}

function ask(port, method, path, body) {
  return new Promise((resolve, reject) => {
    const call = request({ host: '127.0.0.1', port, method, path, agent: false }, (response) => {
      response.resume().on('end', () => resolve(response.statusCode));
    });
    call.on('error', reject).end(body);
  });
}
