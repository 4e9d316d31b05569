// Starts an engine, and the nodes in front of it.
import { startRedis, startShards } from '../redis.mjs';
import { memoryLimitOf } from './traffic.mjs';

/** The memory that an empty Redis server uses, including its connections. */
const baseBytes = 3_000_000;

/** The nodes reach the engine at `host`, so a delayed link affects that hop too. */
export async function startEngineNodes(bench, scenario, bin, host) {
  const isSharded = scenario.storage === 'shards';
  const flags = [
    ...['--bind', '0.0.0.0', '--protected-mode', 'no', '--notify-keyspace-events', 'E$'],
    ...['--maxmemory', String(baseBytes + Math.round(memoryLimitOf(scenario) / (isSharded ? 3 : 1)))],
    ...['--maxmemory-policy', 'allkeys-lru'],
    // Redis charges a latency histogram for each kind of command to its limit, which would distort caches this small.
    ...['--latency-tracking', 'no'],
  ];
  const { rpc } = isSharded
    ? (await startShards(bench, () => [...flags, '--cluster-announce-ip', host]))[0]
    : await startRedis(bench, flags);
  const nodeFlags = ({ serf }) => [
    '--resp',
    '--insecure',
    '--addr',
    `0.0.0.0:${serf}`,
    '--advertise',
    `${host}:${serf}`,
  ];
  const start = (_, at) => bench.engineNode(`node${at + 1}`, `redis://${host}:${rpc}`, nodeFlags, bin);
  return Promise.all(Array.from({ length: scenario.nodes }, start));
}
