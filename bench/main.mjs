// `npm run bench` lists the benchmarks, and `npm run bench -- NAME [OPTION…]` builds the workspace and runs one. The first lines of
// each file give its options. The other files of this folder are their shared parts.
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';

/** Name of the file -> the question that it answers. */
const benchmarks = {
  application: 'How long do pages and jobs take with an embedded node, beside Redis and PostgreSQL?',
  zones: 'How long do pages and jobs take between availability zones, beside Redis at equal durability?',
  latency: 'What do network hops, syncs and a slow node cost a request, in virtual time?',
  commands: 'Which operations cost many times the CPU time of Redis, or stall other clients?',
  'one-caller': 'How long does one caller wait for three servers, beside redis-server with replicas?',
  server: 'How fast are HTTP and gRPC, beside bare servers and etcd? With `versions`: on which Node.js?',
  'resp-writes': 'How much processor time does a Redis write cost each node?',
  'resp-sizes': 'How much processor time do Redis commands cost with values of up to 1 MB?',
  pubsub: 'How fast is pub/sub on one and three nodes, beside another version and redis-server?',
  encryption: 'How much CPU time does TLS between nodes add to a replicated SET?',
  threads: 'How much work do I/O threads take from the main thread?',
  start: 'How soon does a new cluster accept a write?',
  failover: 'How soon are writes accepted again after the leader fails?',
  idle: 'How much processor time do idle nodes use, beside those of the last release?',
  growth: 'How do the costs grow with keys, values and nodes?',
  import: 'How long does an import from Redis take, and with how much memory?',
  backup: 'How much dearer is a write with a backup, and what does a start from 1 GB take?',
  engine: 'How much time does a node with --engine add to a request?',
  embedded: 'What does dcache/embedded cost an application at its start, and in memory?',
  footprint: 'How much memory do a server and an aged embedded node take, compared with Redis and bare Node.js?',
  replay: 'How much processor time does an embedded node spend on a BullMQ job, and on a GET?',
  testing: 'How soon does the server for tests start and stop, beside redis-server?',
  client: 'How fast is the near cache beside lru-cache, and what does it cost writers?',
  'client-cost': 'How much CPU time does a call of the client cost an application, beside ioredis?',
  bcache: 'How fast and how large is bcache, beside other libraries?',
  'bcache-rows': 'What do get, set and memory cost for query results, beside lru-cache and bentocache?',
  'bcache-hitratio': 'Which hit ratios do the eviction policies of bcache reach?',
  'bcache-policies': 'What does a set cost with each policy of bcache, and which policy suits a full pool?',
  store: 'How fast and how large is the store, beside Map and lru-cache?',
  hitratio: 'Which hit ratios do the eviction policies of the store reach?',
  'full-cache': 'Which hit ratios do full servers reach, beside the LRU and LFU of Redis?',
  raft: 'How many durable writes does Raft alone commit?',
  snapshot: 'How long does a snapshot block the event loop?',
};
const usesBundle = ['application', 'zones', 'commands', 'embedded', 'footprint', 'replay', 'one-caller', 'client-cost'];
const collectsGarbage = ['bcache', 'bcache-rows', 'snapshot'];

function run(command, args, cwd) {
  const { status } = spawnSync(command, args, { cwd, stdio: 'inherit' });
  if (status !== 0) process.exit(status ?? 1);
}

const [name, ...options] = process.argv.slice(2);
if (Object.hasOwn(benchmarks, name)) {
  const pathOf = (file) => fileURLToPath(new URL(file, import.meta.url));
  run('npm', ['run', '--silent', usesBundle.includes(name) ? 'prepare' : 'build'], pathOf('..'));
  run(process.execPath, [
    ...(collectsGarbage.includes(name) ? ['--expose-gc'] : []),
    pathOf(`${name}.mjs`),
    ...options,
  ]);
} else {
  if (name !== undefined && name !== '--help') {
    console.error(`there is no benchmark ${name}; choose one of these\n`);
    process.exitCode = 2;
  }
  console.log('npm run bench -- NAME [OPTION…]   (the options are at the top of bench/NAME.mjs)\n');
  for (const [one, question] of Object.entries(benchmarks)) console.log(`  ${one.padEnd(19)}${question}`);
}
