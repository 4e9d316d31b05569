// What the users of an application notice while a hosting platform deploys it. Exits with 1 if a limit is exceeded.
//
//   npm run interop -- platform [--disks] [--client ioredis|redis|redis6] [--megabytes 200] [--handover] [SCENARIO...]
//
// --handover runs without discovery. --untimed boots at once and checks no duration, for a busy machine.
// --hosts gives each instance a network namespace with the two networks of Docker Swarm. Partitions need it.
// The scenarios `chaos` and `deployments` take --rounds, and `chaos` also --seed.

import assert from 'node:assert/strict';
import { parseArgs } from 'node:util';
import { longScenarios } from './long-scenarios.mjs';
import { Platform } from './platform.mjs';

async function replace(platform, old, options) {
  const next = await platform.start(options);
  await platform.route(next);
  await old.stop();
  return next;
}

async function runToEnd(platform, exitCode) {
  assert.equal(await (await platform.start({ exitCode })).exitCode, exitCode);
}

const startAll = (platform, ...volumes) => Promise.all(volumes.map((volume) => platform.start({ volume })));

/** Each begins with one instance that gets the traffic. */
const scenarios = {
  deployment: (platform, old) => replace(platform, old),
  async 'crash-loop'(platform) {
    for (let round = 0; round < 3; round++) await runToEnd(platform, 1);
  },
  'one-off': (platform) => runToEnd(platform, 0),
  async 'new-killed'(platform) {
    const next = await platform.start();
    await next.healthy();
    await next.kill();
  },
  async 'old-killed'(platform, old) {
    await platform.route(await platform.start());
    await old.kill();
  },
  async rollback(platform, old) {
    await replace(platform, await replace(platform, old), { volume: 0 });
  },
  async 'two-instances'(platform, old) {
    const second = await platform.start();
    await platform.route(old, second);
    await runToEnd(platform, 1);
    await platform.route(...(await startAll(platform, 'a', 'b')));
    await Promise.all([old.stop(), second.stop()]);
  },
  async 'three-at-once'(platform, old) {
    await platform.route(...(await startAll(platform, 'a', 'b', 'c')));
    await old.stop();
  },
  async scaling(platform, old) {
    const [second, third] = await startAll(platform, 'a', 'b');
    await platform.route(old, second, third);
    await platform.route(second, third);
    await old.stop();
    await platform.route(third);
    await second.stop();
  },
};

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    disks: { type: 'boolean' },
    handover: { type: 'boolean' },
    hosts: { type: 'boolean' },
    untimed: { type: 'boolean' },
    client: { type: 'string', default: 'ioredis' },
    megabytes: { type: 'string', default: '0' },
    seed: { type: 'string', default: '1' },
    rounds: { type: 'string', default: '20' },
  },
});

const network = values.hosts ? await (await import('./network.mjs')).Network.create() : undefined;
const all = { ...scenarios, ...longScenarios };

async function play(name, platform) {
  const first = await platform.start();
  await first.healthy();
  for (let n = 0; n < Number(values.megabytes); n++) await first.get(`fill/${n}`);
  await platform.route(first);
  const checkMore = await all[name](platform, first, values);
  const { requests, errors, longestMs, keys, lost, twice, ended, doubleLocks } = await platform.result();
  console.log(
    `${name}: ${errors.length} of ${requests} requests fail, longest wait ${(longestMs / 1_000).toFixed(1)} s, ` +
      `${lost} writes lost, ${twice} jobs run twice, ${doubleLocks} locks with two holders, ${ended} processes ended`,
  );
  assert.equal(ended, 0, 'an application has ended');
  assert.doesNotMatch(platform.log.join(''), /an operation failed/, 'a node has had an unhandled exception');
  assert.equal(doubleLocks, 0, 'a lock had two holders');
  const waitMs = { 'crash-loop': 1_000, chaos: 40_000, partition: 20_000 }[name] ?? 2_000;
  // A kill and a second fault can end the majority. The outcome of a write is then unknown (docs/guarantees.md#what-clients-see).
  const unexpected = errors.filter(({ isUnknownAfterRestore }) => !(isUnknownAfterRestore && name === 'chaos'));
  assert.equal(unexpected.length, 0, [...new Set(unexpected.map(({ message }) => message))].join('\n'));
  assert.ok(values.untimed || longestMs <= waitMs, 'a request has waited too long');
  assert.ok(lost === 0 && keys >= 1_000 * Number(values.megabytes), 'acknowledged writes are lost');
  // The jobs of a killed worker run again on Redis too.
  assert.ok(twice === 0 || name.endsWith('killed') || name === 'chaos', 'jobs have run twice');
  if (name in longScenarios) checkMore?.();
}

for (const name of positionals.length > 0 ? positionals : Object.keys(scenarios)) {
  assert.ok(name in all, `the scenarios are ${Object.keys(all).join(', ')}`);
  const platform = new Platform({ ...values, network, bootMs: values.untimed ? 0 : 4_000 });
  const abort = () => platform.close().finally(() => process.exit(2));
  process.once('SIGTERM', abort).once('SIGINT', abort);
  await play(name, platform).catch((error) => {
    console.error(`${name} FAILED: ${error.message}\n${platform.log.join('')}`);
    process.exitCode = 1;
  });
  await platform.close();
  process.off('SIGTERM', abort).off('SIGINT', abort);
}
network?.close();
