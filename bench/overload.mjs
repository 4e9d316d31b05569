// Sends three nodes a quarter of their capacity, then three times their capacity for 5 s, and then a quarter again.
// Prints the requests that succeed during the spike, and the time until service is normal, for each protocol and for
// Redis itself. Exits with 1 if an overload does not end, except for `redis-server` and `redis`. Needs Linux, and
// `redis-server` on the PATH or in REDIS_SERVER.
//
// The servers have a CPU limit, because the load generator could not overload them otherwise.
//
// Options: --only NAMES (redis-server,redis,patient-redis,http,grpc,client), --lib DIRECTORY (another version's lib/),
// --share N (0.1, the share of a core for each node)
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { freePort } from '#testing';
import { Bench, optionsOf } from './cluster.mjs';
import { openers, timeoutMs } from './overload/clients.mjs';
import { limitCpu } from './overload/cpu-limit.mjs';

const options = optionsOf({
  only: 'redis-server,redis,patient-redis,http,grpc,client',
  lib: fileURLToPath(new URL('../lib', import.meta.url)),
  share: '0.1',
});
const lib = resolve(options.lib);
const steadyLoad = 0.25;
const spikeLoad = 3;
const spikeStartS = 3;
const spikeS = 5;
const maxRecoveryS = 120;
/** Service is normal from the first of this many seconds in which 95% of the new requests succeed in time. */
const normalS = 3;
/** For nodes this slow, the manual advises the longer timeout of `patient-redis` (docs/operations.md#overload). */
const onlyReported = ['redis-server', 'redis'];

/** Starts a Redis server, or three nodes, and returns their ports and processes. */
async function startServers(bench, name) {
  if (name !== 'redis-server') {
    const flags = () => ['--resp', '--max-bytes', '64mb'];
    // Without V8's optimizing compilers, the speed of the nodes is constant from the start.
    const nodes = await bench.cluster(flags, ['--max-opt=0'], { bin: join(lib, 'dcache-bin.js') });
    return { ports: nodes.map(({ rpc }) => rpc), children: nodes.map(({ child }) => child), share: +options.share };
  }
  const port = await freePort();
  const child = bench.start(process.env.REDIS_SERVER ?? 'redis-server', ['--port', port, '--save', '']);
  // This share gives Redis a capacity that the generator can exceed.
  return { ports: [port], children: [child], share: options.share / 8 };
}

/** Returns the requests per second that the callers complete, if each waits for its replies. */
async function measureRate(send, callers) {
  const durationMs = 4_000;
  const endMs = performance.now() + durationMs;
  let completed = 0;
  const caller = async () => {
    while (performance.now() < endMs) if ((await send()) && performance.now() < endMs) completed++;
  };
  await Promise.all(Array.from({ length: callers }, caller));
  return Math.round((1_000 * completed) / durationMs);
}

/** Sends requests without waiting for replies, until service is normal after the spike. */
async function runSpike(send, capacity) {
  const startMs = performance.now();
  const elapsedS = () => (performance.now() - startMs) / 1_000;
  const isInSpike = (atS) => atS >= spikeStartS && atS < spikeStartS + spikeS;
  const afterSpikeS = spikeStartS + spikeS;
  const seconds = Array.from({ length: afterSpikeS + maxRecoveryS }, () => ({ sent: 0, inTime: 0 }));
  const isNormal = ({ sent, inTime }) => sent > 0 && inTime >= 0.95 * sent;
  const findRecoveryS = () => {
    const known = seconds.slice(afterSpikeS, Math.max(0, elapsedS() - timeoutMs / 1_000));
    return known.findIndex((_, at) => at + normalS <= known.length && known.slice(at, at + normalS).every(isNormal));
  };
  let completedInSpike = 0;
  let sentInSpike = 0;
  let sent = 0;
  for (let nowS = 0; nowS < seconds.length && findRecoveryS() < 0; nowS = elapsedS()) {
    const spikeSoFarS = Math.min(spikeS, Math.max(0, nowS - spikeStartS));
    const second = seconds[Math.floor(nowS)];
    for (const due = capacity * (steadyLoad * nowS + (spikeLoad - steadyLoad) * spikeSoFarS); sent < due; sent++) {
      second.sent++;
      if (isInSpike(nowS)) sentInSpike++;
      void send().then((hasSucceeded) => {
        if (hasSucceeded && isInSpike(elapsedS())) completedInSpike++;
        if (hasSucceeded && elapsedS() - nowS <= timeoutMs / 1_000) second.inTime++;
      });
    }
    await sleep(5);
  }
  const recoveryS = findRecoveryS();
  return {
    load: sentInSpike / spikeS / capacity,
    success: completedInSpike / spikeS / capacity,
    recoveryS: recoveryS < 0 ? Number.POSITIVE_INFINITY : recoveryS,
  };
}

async function measure(name) {
  using cleanup = new DisposableStack();
  const bench = cleanup.adopt(new Bench(), (started) => started.end());
  const { ports, children, share } = await startServers(bench, name);
  const client = await openers[name](ports, lib);
  cleanup.defer(client.close);
  let count = 0;
  const send = () =>
    client.send(count++, `k${count % 5_001}`, Math.random() < 0.5).then(
      () => true,
      () => false,
    );
  await Promise.all(Array.from({ length: 200 }, send));
  const removeLimit = limitCpu(children, share);
  try {
    // More callers make larger batches. The second measurement has enough of them for a latency of half a second.
    const rate = await measureRate(send, 200);
    const capacity = Math.max(rate, await measureRate(send, Math.ceil(rate / 2)));
    return { capacity, ...(await runSpike(send, capacity)) };
  } finally {
    await removeLimit();
  }
}

console.log('| Protocol | Capacity, requests/s | Spike, times the capacity | Successes, % of capacity | Recovery, s |');
console.log('|---|---|---|---|---|');
for (const name of options.only.split(',')) {
  const { capacity, load, success, recoveryS } = await measure(name);
  const recovery = recoveryS < maxRecoveryS ? recoveryS : `over ${maxRecoveryS}`;
  console.log(`| ${name} | ${capacity} | ${load.toFixed(1)} | ${Math.round(100 * success)} | ${recovery} |`);
  if (!onlyReported.includes(name) && recoveryS >= maxRecoveryS) process.exitCode = 1;
}
process.exit();
