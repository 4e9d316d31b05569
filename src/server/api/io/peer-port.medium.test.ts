import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { freePort, TestCa, temporaryDirectory, until } from '#testing';
import type { ServerOptions } from '../../config/settings/options.ts';
import { Server } from '../../node/server.ts';
import { noThreads as skip } from '../../test/thread-node.ts';

const hasNoTls = spawnSync('openssl', ['version']).error !== undefined && 'openssl is not on the PATH';

const folder = temporaryDirectory('dcache-peer-port-');

/** The number of open connections that were accepted on this port. */
function acceptedOn(port: number): number {
  const isOne = (line: string): boolean => {
    const [, local = '', , state] = line.trim().split(/\s+/);
    return local.endsWith(`:${port.toString(16).toUpperCase().padStart(4, '0')}`) && state === '01';
  };
  return readFileSync('/proc/net/tcp', 'latin1').split('\n').filter(isOne).length;
}

async function pairConnects(optionsOf: (name: string) => Partial<ServerOptions>): Promise<void> {
  const [firstPort, secondPort] = [await freePort(), await freePort()];
  const start = async (id: string, port: number, more: Partial<ServerOptions>): Promise<Server> => {
    const addr = `127.0.0.1:${port}`;
    const server = new Server({
      id,
      addr,
      rpcPort: 0,
      http: true,
      ioThreads: 1,
      ioThreadsMode: 'always',
      ...optionsOf(id),
      ...more,
    });
    await server.start();
    return server;
  };
  const first = await start('node1', firstPort, { bootstrap: true });
  const second = await start('node2', secondPort, { join: [`127.0.0.1:${firstPort}`] });
  try {
    await until('both are members', () => second.isReady && first.servers().length === 2);
    const rpcPorts = [first, second].map(({ rpcAddr }) => Number(rpcAddr.split(':').at(-1)));
    assert.deepEqual(rpcPorts.map(acceptedOn), [0, 0], 'no I/O thread has a connection of a node');
    assert.ok(acceptedOn(firstPort) + acceptedOn(secondPort) > 0);
  } finally {
    await second.stop();
    await first.stop();
  }
}

test('nodes with I/O threads accept each other on the gossip port, in the main thread', { skip }, () =>
  pairConnects(() => ({})),
);

test('the same with certificates', { skip: skip || hasNoTls }, () => {
  const ca = new TestCa(folder, 'nodes');
  return pairConnects((name) => {
    const { cert, key } = ca.issue(name);
    return {
      ...{ serverTlsCertFile: cert, serverTlsKeyFile: key },
      ...{ peerTlsCertFile: cert, peerTlsKeyFile: key, peerTlsCaFile: ca.cert },
    };
  });
});
