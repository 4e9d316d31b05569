// Compares durable writes over gRPC: Set of dcache and Put of etcd. Three nodes each, the same disk, load from h2load,
// one request at a time per connection.
import { join } from 'node:path';
import { eventually, freePort } from '#testing';
import { compare, h2loadCase, keyValue, need } from './load.mjs';

export async function durable(bench, options) {
  need('etcd', 'h2load');
  const nodes = await bench.cluster(({ name }) => ['--in-memory=false', '--data-dir', join(bench.folder, name)]);
  const [leader] = nodes;
  const servers = nodes.map(({ child }) => child);
  const etcdPort = await startEtcd(bench);
  const urls = {
    etcd: `http://127.0.0.1:${etcdPort}/etcdserverpb.KV/Put`,
    dcache: `http://127.0.0.1:${leader.rpc}/pb.Cache/Set`,
  };
  console.log('gRPC writes of 100 bytes, three nodes on disk');
  const cases = [1, 64].flatMap((connections) =>
    Object.entries(urls).map(([system, url]) =>
      h2loadCase(bench, {
        name: `${system}, ${connections} connections`,
        url,
        message: keyValue('key-1', 100),
        connections,
        streams: 1,
        ...(system === 'etcd' ? {} : { of: `etcd, ${connections} connections`, servers }),
      }),
    ),
  );
  await compare(cases, options, { 'dcache, 64 connections': 3, 'dcache, 1 connections': 1.2 });
}

async function startEtcd(bench) {
  const members = [];
  for (let i = 0; i < 3; i++) members.push({ name: `e${i}`, peer: await freePort(), client: await freePort() });
  const initial = members.map(({ name, peer }) => `${name}=http://127.0.0.1:${peer}`).join(',');
  for (const { name, peer, client } of members) {
    const [peerUrl, clientUrl] = [`http://127.0.0.1:${peer}`, `http://127.0.0.1:${client}`];
    const flags = ['--name', name, '--data-dir', join(bench.folder, name), '--log-level', 'error'];
    flags.push('--listen-peer-urls', peerUrl, '--initial-advertise-peer-urls', peerUrl);
    flags.push('--listen-client-urls', clientUrl, '--advertise-client-urls', clientUrl);
    bench.start('etcd', [...flags, '--initial-cluster', initial, '--initial-cluster-state', 'new'], true);
  }
  // Finds the leader of etcd by its metrics.
  return eventually('etcd elects a leader', async () => {
    for (const { client } of members) {
      const metrics = await (await fetch(`http://127.0.0.1:${client}/metrics`)).text();
      if (/^etcd_server_is_leader 1$/m.test(metrics)) return client;
    }
    return undefined;
  });
}
