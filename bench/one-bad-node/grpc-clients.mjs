// Stock gRPC clients. Each is a function that sends one read or write, and rejects if that fails.
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import grpc from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';
import { grpcOptions } from '../../test/integration/support/failover-recipes.ts';

const pathOf = (file) => fileURLToPath(new URL(file, import.meta.url));
const { Cache } = grpc.loadPackageDefinition(loadSync(pathOf('../../packages/protocol/proto/cache.proto'))).pb;
const value = 'v'.repeat(500);
const roundRobin = { 'grpc.service_config': JSON.stringify({ loadBalancingConfig: [{ round_robin: {} }] }) };

/** The clients that know each node's address. */
export async function openGrpcClients(addresses) {
  const target = `ipv4:${addresses.map((host) => `${host}:9200`)}`;
  const grpcio = openGrpcio(target);
  await grpcio('first', false);
  return {
    'grpc-js+recipe': openGrpcJs(target, grpcOptions()),
    'grpcio+recipe': grpcio,
    'grpc-round-robin': openGrpcJs(target, roundRobin),
  };
}

/** `servicePort` leads to a ready node, like a Kubernetes Service. */
export async function openBehindService(addresses, servicePort) {
  const connections = addresses.map(() => openGrpcJs(`127.0.0.1:${servicePort}`, {}));
  // Connect one after the other, so that each node gets one connection.
  for (const send of connections) await send('first', false);
  let turn = 0;
  return (key, isWrite) => connections[turn++ % connections.length](key, isWrite);
}

function openGrpcJs(target, options) {
  const stub = new Cache(target, grpc.credentials.createInsecure(), {
    ...options,
    'grpc.use_local_subchannel_pool': 1,
  });
  return (key, isWrite) =>
    new Promise((resolve, reject) =>
      stub[isWrite ? 'Set' : 'Get']({ key, value: Buffer.from(value) }, { deadline: Date.now() + 10_000 }, (error) =>
        error && error.code !== grpc.status.NOT_FOUND ? reject(error) : resolve(),
      ),
    );
}

/** The Python process exits with this one, when its input ends. */
function openGrpcio(target) {
  const args = [pathOf('grpcio-client.py'), target, JSON.stringify(grpcOptions())];
  const { stdin, stdout } = spawn('/usr/bin/python3', args, { stdio: ['pipe', 'pipe', 'inherit'] });
  const calls = [];
  createInterface(stdout).on('line', (line) => {
    const [id, outcome] = line.split(' ');
    calls[id][outcome](new Error('the call failed'));
  });
  return (key, isWrite) =>
    new Promise((ok, failed) => stdin.write(`${calls.push({ ok, failed }) - 1} ${key} ${isWrite ? value : ''}\n`));
}
