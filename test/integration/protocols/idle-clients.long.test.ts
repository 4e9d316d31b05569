import assert from 'node:assert/strict';
import { Agent, request } from 'node:http';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import { eventually, temporaryDirectory } from '#testing';
import { Node } from '../support/harness.ts';

/** The values exceed the size of two log segments, so that the node must open more files. */
const writes = 100;
const value = Buffer.alloc(500_000);

test('a durable node can open files for its log, even if idle clients use all connections that it allows', async () => {
  const folder = temporaryDirectory('dcache-idle-');
  const node = await Node.create('n1', ['--in-memory=false', '--data-dir', join(folder, 'data')]);
  node.openFiles = 200;
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  const idle: Socket[] = [];
  const put = (): Promise<number | undefined> =>
    new Promise((resolve, reject) => {
      const target = { agent, host: '127.0.0.1', port: node.rpcPort, method: 'PUT', path: '/big' };
      request(target, (response) => response.resume().on('end', () => resolve(response.statusCode)))
        .on('error', reject)
        .end(value);
    });
  try {
    node.start('--bootstrap');
    await eventually('it takes writes', async () => (await put()) === 200);
    assert.match(node.output, /limit is 200, which allows only 100 concurrent connections/);
    for (let i = 0; i < 300; i++) idle.push(connect(node.rpcPort, '127.0.0.1').on('error', () => {}));
    for (const socket of idle) socket.write('GET /x HTTP/1.1\r\nHost: localhost\r\n\r\n');
    await eventually('the port is full', () => node.output.includes('reached the client connection limit'));
    for (let i = 0; i < writes; i++) assert.equal(await put(), 200, `write ${i}`);
    assert.ok(node.isRunning);
  } finally {
    for (const socket of idle) socket.destroy();
    agent.destroy();
    await node.kill();
  }
});
