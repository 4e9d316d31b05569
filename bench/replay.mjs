// The CPU time that an embedded node spends on a BullMQ job and on a GET, without the time of the client. It replays
// recorded commands to each server in short interleaved slices, and compares every reply with that of Redis. Needs Linux.
// Options: --jobs 1000 (in each phase of a round)   --warm-up 5 (rounds)   --rounds 8   --other LIB,… (other versions;
//          the first is the reference)   --packages FOLDER (has bullmq and ioredis).   NEW_REDIS_SERVER names Redis.
import { connect } from 'node:net';
import { onEachValue, record } from './aging/recording.mjs';
import { loadClients, ownLib, startEmbedded } from './aging/stores.mjs';
import { Bench, optionsOf, processorUs } from './cluster.mjs';
import { startRedis } from './redis.mjs';

const options = optionsOf({ jobs: '1000', 'warm-up': '5', rounds: '8', other: '', packages: '' });
const jobs = Number(options.jobs);
const sliceCalls = 100;

/** `play` sends `together` calls in one write, and the next ones after all their replies. */
function playerOf(name, { rpc, child }) {
  const socket = connect({ port: rpc, host: '127.0.0.1', noDelay: true });
  let onReply;
  onEachValue(socket, (reply) => onReply(reply));
  const send = (calls) =>
    new Promise((resolve, reject) => {
      socket.write(Buffer.concat(calls.map(({ request }) => request)));
      onReply = (reply) => {
        const expected = calls.shift().reply;
        if (expected ? !expected.equals(reply) : reply.indexOf('-') === 0)
          reject(new Error(`${name} replied ${reply}`));
        else if (calls.length === 0) resolve();
      };
    });
  const play = async (calls, together) => {
    for (let at = 0; at < calls.length; at += together) await send(calls.slice(at, at + together));
  };
  return { name, child, play };
}

/** Returns the microseconds of each server for one job. */
async function measure(servers, { calls, together }) {
  const before = servers.map(({ child }) => processorUs(child));
  const order = [...servers];
  for (let at = 0; at < calls.length; at += sliceCalls) {
    for (const { play } of order) await play(calls.slice(at, at + sliceCalls), together);
    order.push(order.shift());
  }
  return servers.map(({ child }, at) => (processorUs(child) - before[at]) / jobs);
}

/** Mean and standard error. A median would leave out the full garbage collections. */
function summary(values, digits) {
  const mean = values.reduce((sum, one) => sum + one) / values.length;
  const variance = values.reduce((sum, one) => sum + (one - mean) ** 2, 0) / (values.length - 1);
  return `${mean.toFixed(digits)} ±${Math.sqrt(variance / values.length).toFixed(digits)}`.padEnd(12);
}

const bench = new Bench();
try {
  const redis = await startRedis(bench);
  const { setup, phases } = await record(loadClients(options.packages), redis.rpc, jobs);
  const servers = [];
  for (const lib of options.other?.split(',') ?? []) servers.push(playerOf(lib, await startEmbedded(bench, lib)));
  servers.push(playerOf('Redis', redis), playerOf('dcache', await startEmbedded(bench, ownLib)));
  for (const { play } of servers) await play(setup, 1);
  const results = new Map(phases.filter(({ name }) => name).map(({ name }) => [name, []]));
  for (let round = -options['warm-up']; round < Number(options.rounds); round++)
    for (const phase of phases) {
      const times = await measure(servers, phase);
      if (round >= 0) results.get(phase.name)?.push(times);
    }
  console.log(`CPU time of all threads in µs, and as a multiple of ${servers[0].name}`);
  for (const [phase, rounds] of results)
    for (const [at, { name }] of servers.entries()) {
      const times = rounds.map((all) => all[at]);
      const ratios = rounds.map((all) => all[at] / all[0]);
      console.log(phase.padEnd(18) + summary(times, 0) + summary(ratios, 2) + name);
    }
} finally {
  bench.end();
}
process.exit();
