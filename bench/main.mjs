// `npm run bench` lists the benchmarks, and `npm run bench -- NAME [OPTION…]` builds the workspace and runs one. The first lines of
// each file list its options. The remaining files in this directory are shared code.
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { runNpm } from '../scripts/build/run-npm.mjs';

/** Name of the file -> the question that it answers. */
const benchmarks = {
  compare: 'In which generated scenarios is the working tree worse for an application than the last release?',
  application: 'How long do pages and jobs take with an embedded node, compared with Redis and PostgreSQL?',
  zones: 'How long do pages and jobs take across availability zones, compared with equally durable Redis?',
  latency: 'How much latency do network hops, disk syncs and a slow node add, in virtual time?',
  commands: 'Which operations use far more CPU time than in Redis, or stall other clients?',
  'one-caller': 'What latency does a single caller see on three nodes, compared with replicated Redis?',
  server: 'How fast are HTTP and gRPC, compared with bare servers and etcd?',
  resp: 'How much CPU time do Redis commands use in a full cache, with values of up to 1 MB, compared with Redis?',
  pubsub: 'How fast is pub/sub on one and three nodes, compared with another version and with Redis?',
  encryption: 'How much CPU time does TLS between nodes add to a replicated SET?',
  threads: 'How much work do I/O threads offload from the main thread?',
  start: 'How soon does a new cluster accept a write?',
  failover: 'How soon are writes accepted again after the leader fails?',
  'one-bad-node': 'How many requests of each kind of client fail while one node of three is half-broken?',
  overload: 'How soon does each protocol recover from a spike, compared with Redis?',
  idle: 'How much CPU time do idle nodes use, compared with the previous release?',
  growth: 'How do costs scale with keys, values and nodes?',
  large: 'How long do a restart, a join, a restore and other operations on a whole cache take, compared with Redis?',
  backup: 'How much does a backup add to the cost of a write, and what does it cost to restore 1 GB at startup?',
  engine: 'How much latency does a node with --engine add to a request?',
  'engine-shards': 'How many concurrent calls does --engine pass to distant shards, compared with a Cluster client?',
  embedded: 'How much startup time and memory does dcache/embedded add to an application?',
  footprint: 'How much memory do a server and a long-running embedded node use, compared with Redis and bare Node.js?',
  replay: 'How much CPU time does an embedded node use per BullMQ job and per GET?',
  testing: 'How quickly does the test server start and stop, compared with redis-server?',
  client: 'How fast is the near cache compared with lru-cache, and how much does it slow down writes?',
  'client-cost': 'How much CPU time does the client use per call, compared with ioredis?',
  bcache: 'How does bcache compare with other libraries in speed and memory use?',
  'bcache-rows': 'How much time and memory does caching query results need, compared with lru-cache and bentocache?',
  'bcache-policies': 'What does a set cost under each bcache eviction policy, and which policy suits a full pool?',
  store: 'How does the store compare with Map and lru-cache in speed and memory use?',
  hitratio: 'What hit ratios do the eviction policies of the store and bcache achieve, compared with LRU?',
  'full-cache': "What hit ratios do full servers achieve, compared with Redis's LRU and LFU?",
};
const collectsGarbage = ['bcache', 'bcache-rows'];

const [name, ...options] = process.argv.slice(2);
if (Object.hasOwn(benchmarks, name)) {
  runNpm('run --silent prepare');
  const flags = collectsGarbage.includes(name) ? ['--expose-gc'] : [];
  const script = fileURLToPath(new URL(`${name}.mjs`, import.meta.url));
  process.exitCode = spawnSync(process.execPath, [...flags, script, ...options], { stdio: 'inherit' }).status ?? 1;
} else {
  if (name !== undefined && name !== '--help') {
    console.error(`there is no benchmark ${name}; choose one of these\n`);
    process.exitCode = 2;
  }
  console.log('npm run bench -- NAME [OPTION…]   (the options are at the top of bench/NAME.mjs)\n');
  for (const [one, question] of Object.entries(benchmarks)) console.log(`  ${one.padEnd(19)}${question}`);
}
