// Starts the nodes and the application of a scenario. In a cluster, the application uses the first follower and the
// subscriber uses the second follower, so that both survive the loss of the leader. If that follower dies, the
// subscriber uses the leader.
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { eventually, freePort } from '#testing';
import { startWorker } from './calls.mjs';
import { startEngineNodes } from './engine.mjs';
import { hasEngine, hasProxy, isInProcess } from './scenarios.mjs';
import { memoryLimitOf } from './traffic.mjs';

/** Returns `{ nodes, application, subscriber, proxy }`. The first node is the leader. */
export function deploy(bench, scenario, lib, host) {
  return (isInProcess(scenario) ? startInstances : startServers)(bench, scenario, lib, host);
}

const subscribedNode = ({ condition }, nodes) => nodes.at(condition === 'dead-follower' ? 0 : -1);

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
  return { nodes, application: nodes[1] ?? leader, subscriber: subscribedNode(scenario, nodes) };
}

async function startServers(bench, scenario, lib, host) {
  const flags = ({ name, serf }) => [
    ...['--resp', '--insecure', '--eviction', 'sieve', '--max-bytes', String(memoryLimitOf(scenario))],
    ...['--addr', `0.0.0.0:${serf}`, '--advertise', `${host}:${serf}`],
    ...(scenario.storage === 'disk' ? ['--in-memory=false', '--data-dir', join(bench.folder, name)] : []),
  ];
  const bin = join(lib, 'dcache-bin.js');
  const nodes = hasEngine(scenario)
    ? await startEngineNodes(bench, scenario, bin, host)
    : await bench.cluster(flags, [], { count: scenario.nodes, bin });
  for (const node of nodes)
    node.isReady = async () => (await fetch(`http://127.0.0.1:${node.rpc}/-/ready`, { method: 'HEAD' })).ok;
  let proxy;
  if (scenario.condition === 'distant-server') proxy = await startRelay(nodes[0].rpc);
  else if (hasProxy(scenario)) proxy = await startProxy(bench, scenario, nodes);
  const application = await startApplication(bench, scenario, {
    lib,
    address: `${host}:${(proxy ?? nodes[1] ?? nodes[0]).rpc}`,
    eventsAddress: `${host}:${subscribedNode(scenario, nodes).rpc}`,
    isProxied: proxy !== undefined,
    hasEngine: hasEngine(scenario),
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

/** Relays bytes, with a delay once `delay` is called. Delayed packets would measure TCP's slow start instead. */
async function startRelay(port) {
  let delayMs = 0;
  const relay = (from, to) => {
    from.on('data', (bytes) => (delayMs > 0 ? setTimeout(() => to.write(bytes), delayMs) : to.write(bytes)));
    from.on('error', () => {}).on('close', () => to.destroy());
  };
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ port, host: '127.0.0.1', noDelay: true });
    relay(near, far);
    relay(far, near);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return { rpc: server.address().port, delay: (ms) => (delayMs = ms) };
}
