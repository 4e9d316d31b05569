// Measures gRPC Get and Set on a cluster of three in-memory nodes. The reference is a minimal grpc-js server that
// returns the request.
import { writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { eventually, freePort } from '#testing';
import { compare, h2loadCase, keyValue, need } from './load.mjs';

const grpcJs = pathToFileURL(createRequire(import.meta.url).resolve('@grpc/grpc-js')).href;

const bareSource = `
import grpc from '${grpcJs}';
const same = (bytes) => bytes;
const method = { requestStream: false, responseStream: false, requestSerialize: same, requestDeserialize: same, responseSerialize: same, responseDeserialize: same };
const server = new grpc.Server();
server.addService({ echo: { ...method, path: '/bare.Bare/Echo' } }, { echo: (call, answer) => answer(null, call.request) });
server.bindAsync('127.0.0.1:' + process.argv[2], grpc.ServerCredentials.createInsecure(), (error) => { if (error) throw error; });
`;

export async function grpc(bench, options) {
  need('h2load');
  writeFileSync(join(bench.folder, 'bare-grpc.mjs'), bareSource);
  const barePort = await freePort();
  const bare = bench.start(process.execPath, [join(bench.folder, 'bare-grpc.mjs'), String(barePort)]);
  const [leader, follower, other] = await bench.cluster();
  const value = 'v'.repeat(100);
  await eventually('the value is written', async () => {
    const { ok } = await fetch(`http://127.0.0.1:${leader.rpc}/key-1`, { method: 'POST', body: value });
    return ok;
  });
  const get = { path: 'pb.Cache/Get', message: keyValue('key-1', 0) };
  const set = { path: 'pb.Cache/Set', message: keyValue('key-1', 100) };
  const beside = { of: 'echo bare', servers: [leader, follower, other].map(({ child }) => child) };
  for (const streams of [32, 1]) {
    const cases = [
      { name: 'echo bare', port: barePort, path: 'bare.Bare/Echo', message: keyValue('key-1', 100), servers: [bare] },
      { name: 'Get leader', port: leader.rpc, ...get, ...beside },
      { name: 'Get follower', port: follower.rpc, ...get, ...beside },
      { name: 'Set leader', port: leader.rpc, ...set, ...beside },
      { name: 'Set follower', port: follower.rpc, ...set, ...beside },
    ];
    const calls = streams === 1 ? 'one call' : `${streams} calls`;
    console.log(`gRPC, 16 connections with ${calls} each, 100-byte values, three nodes in memory; Get is linearizable`);
    await compare(
      cases.map(({ port, path, ...one }) =>
        h2loadCase(bench, { ...one, url: `http://127.0.0.1:${port}/${path}`, connections: 16, streams }),
      ),
      options,
      streams === 1 ? {} : { 'Get leader': 6, 'Set leader': 5 },
    );
  }
}
