// Scenarios of check.mjs that run only when they are named.
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { Worker } from 'node:worker_threads';

/** Scales between one and five instances, and stops, kills, pauses and partitions them. The seed repeats the faults, but not their timing. */
async function chaos(platform, first, { seed, rounds, hosts }) {
  let draws = 0;
  const below = (limit) => createHash('sha256').update(`${seed} ${draws++}`).digest().readUInt32BE() % limit;
  const running = [first];
  for (let round = 0; round < Number(rounds); round++) {
    const faults = [
      ...(running.length < 5 ? ['start', 'start'] : []),
      ...(running.length > 1 ? ['stop', 'kill', 'pause', ...(hosts ? ['partition'] : [])] : []),
    ];
    const fault = faults[below(faults.length)];
    // The oldest instance usually leads.
    const at = below(2) * below(running.length);
    platform.log.push(`${new Date().toISOString()} fault: ${fault} at ${at} of ${running.length}\n`);
    if (fault === 'start') running.push(await platform.start());
    else if (fault === 'partition') await platform.partition(running[at], [3_000, 16_000][below(2)]);
    else if (fault === 'pause') await platform.pause(running[at], [3_000, 16_000][below(2)]);
    else {
      const [instance] = running.splice(at, 1);
      if (fault === 'stop') await platform.route(...running);
      await instance[fault]();
    }
    await platform.route(...running);
  }
}

/** Rolling and blue-green deployments of one to three instances, beside a thread that keeps one core busy. */
async function deployments(platform, first, { rounds, untimed }) {
  const busy = new Worker('for (;;);', { eval: true });
  const logged = platform.log.length;
  let running = [first];
  try {
    for (let round = 0; round < Number(rounds); round++) {
      const old = running;
      if (round % 2 === 0) {
        running = await Promise.all(Array.from({ length: 1 + (round % 3) }, () => platform.start()));
        await platform.route(...running);
        await Promise.all(old.map((instance) => instance.stop()));
        continue;
      }
      for (const instance of old) {
        running = [...running.slice(1), await platform.start()];
        await platform.route(...running);
        await instance.stop();
      }
    }
  } finally {
    await busy.terminate();
  }
  const counts = (line) => !(untimed && line.includes('detected a slow request'));
  return () => assert.equal(platform.log.slice(logged).filter(counts).length, 0, 'the instances have logged warnings');
}

/** Two instances that both get requests lose each other for longer than the request timeout. */
async function partition(platform, first) {
  await platform.route(first, await platform.start());
  await platform.partition(first, 7_000);
}

export const longScenarios = { chaos, deployments, partition };
