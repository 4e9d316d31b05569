// Starts the nodes and the application of a scenario. In a cluster, the application uses the first follower and the
// subscriber uses the second follower, so that both survive the loss of the leader.
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { eventually, freePort } from '@dcache/testing';
import { startWorker } from './calls.mjs';
import { hasProxy, isInProcess } from './scenarios.mjs';
import { memoryLimitOf } from './traffic.mjs';

/** Returns `{ nodes, application, subscriber, proxy }`. The first node is the leader. */
export function deploy(bench, scenario, lib, host) {
  return (isInProcess(scenario) ? startInstances : startServers)(bench, scenario, lib, host);
}

async function startApplication(bench, scenario, settings) {
  const application = startWorker('application.mjs');
  bench.adopt(application.child);
  await application.call('open', scenario, settings);
  return application;
}

async function startInstances(bench, scenario, lib, host) {
  const peers = await Promise.all(Array.from({ length: scenario.nodes }, async () => `${host}:${await freePort()}`));
  const start = async (listen, at) => {
    const dataDir = scenario.storage === 'disk' ? join(bench.folder, `node${at}`) : undefined;
    const settings = { lib, listen, peers, dataDir, maxBytes: memoryLimitOf(scenario) };
    const instance = await startApplication(bench, scenario, settings);
    return { ...instance, isReady: async () => (await instance.call('status')).isReady };
  };
  const instances = await Promise.all(peers.map(start));
  const leader = await eventually('a leader', async () => {
    const statuses = await Promise.all(instances.map((instance) => instance.call('status')));
    return instances[statuses.findIndex(({ role }) => role === 'leader')];
  });
  const nodes = [leader, ...instances.filter((instance) => instance !== leader)];
  return { nodes, application: nodes[1] ?? leader, subscriber: nodes.at(-1) };
}

async function startServers(bench, scenario, lib, host) {
  const flags = ({ name, serf }) => [
    ...['--resp', '--insecure', '--max-bytes', String(memoryLimitOf(scenario))],
    ...['--addr', `0.0.0.0:${serf}`, '--advertise', `${host}:${serf}`],
    ...(scenario.storage === 'disk' ? ['--in-memory=false', '--data-dir', join(bench.folder, name)] : []),
  ];
  const nodes = await bench.cluster(flags, [], { count: scenario.nodes, bin: join(lib, 'dcache-bin.js') });
  for (const node of nodes)
    node.isReady = async () => (await fetch(`http://127.0.0.1:${node.rpc}/-/ready`, { method: 'HEAD' })).ok;
  const proxy = hasProxy(scenario) ? await startProxy(bench, scenario, nodes) : undefined;
  const application = await startApplication(bench, scenario, {
    lib,
    address: `${host}:${(proxy ?? nodes[1] ?? nodes[0]).rpc}`,
    eventsAddress: `${host}:${nodes.at(-1).rpc}`,
    isProxied: proxy !== undefined,
  });
  return { nodes, application, subscriber: application, proxy };
}

/** As a load balancer, HAProxy distributes single requests if it knows the protocol. Otherwise it only relays bytes. */
async function startProxy(bench, { api, condition }, nodes) {
  const rpc = await freePort();
  const file = join(bench.folder, 'haproxy.cfg');
  const mode = condition === 'load-balancer' && api !== 'redis' ? 'http' : 'tcp';
  const protocol = mode === 'http' && api === 'client' ? 'proto h2' : '';
  const lines = [
    ...['global', 'maxconn 2000', 'listen cache', `mode ${mode}`, 'balance roundrobin'],
    `bind 127.0.0.1:${rpc} ${protocol}`,
    ...['connect', 'client', 'server'].map((side) => `timeout ${side} 1m`),
    ...nodes.map((node) => `server ${node.name} 127.0.0.1:${node.rpc} ${protocol}`),
  ];
  writeFileSync(file, `${lines.join('\n')}\n`);
  const start = () => bench.start('haproxy', ['-q', '-f', file]);
  const first = start();
  await eventually('HAProxy', () =>
    once(
      connect(rpc, '127.0.0.1')
        .end()
        .on('error', () => {}),
      'connect',
    ),
  );
  return { rpc, addSuccessor: start, dropConnections: () => first.kill('SIGKILL') };
}
