// The latency of three complete nodes in virtual time. Only network hops, syncs and timers count, so the figures are the same on every
// machine. Options: --hop 0.35 (one-way delay in ms)   --sync 2 (ms)
import { simulateLatency } from '#sim';
import { optionsOf } from './cluster.mjs';

const options = optionsOf({ hop: '0.35', sync: '2' });
const common = { hopMs: Number(options.hop), syncMs: Number(options.sync), workload: 'set', calls: 100 };
const inMemory = { syncMs: 0, hasReaders: true, rate: 50, calls: 200 };
const cases = {
  '`SET` at the leader': { at: 'leader' },
  '`SET` at a follower': { hasReaders: true },
  'the same, beside a lease holder whose syncs take 15 ms': { hasReaders: true, slowSyncMs: 15 },
  '`SET` at a follower, in memory': inMemory,
  'the same, beside a lease holder that pauses for 50 ms in every 100': { ...inMemory, pauseMs: 50 },
  '600 scripts a second, at all nodes; syncs vary by half': {
    jitter: 0.5,
    workload: 'script',
    at: 'all',
    rate: 600,
    calls: 600,
  },
  'a page with two reads and two writes, at a follower': { workload: 'page' },
  'the same, with reads at `lease`': { workload: 'page', readsAtLease: true },
};

console.log('| virtual time in ms | mean | p99 |\n|---|---|---|');
for (const [title, changes] of Object.entries(cases)) {
  const { meanMs, p99Ms } = await simulateLatency({ ...common, ...changes });
  console.log(`| ${title} | ${meanMs.toFixed(1)} | ${p99Ms.toFixed(1)} |`);
}
