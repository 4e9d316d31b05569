import assert from 'node:assert/strict';
import { connect } from 'node:net';
import { test } from 'node:test';
import { until } from '#testing';
import { command, noThreads, portOf, started, Wire } from '../test/thread-node.ts';
import { ApiServer } from './api-server.ts';

for (const ioThreads of [0, 1])
  test(`a node with ${ioThreads} I/O threads that stops does not wait for a copy that is not read`, {
    skip: ioThreads > 0 && noThreads,
  }, async (t) => {
    const server = await started({ ioThreads });
    const wire = new Wire(portOf(server));
    const stalled = connect(portOf(server), '127.0.0.1').on('error', () => {});
    t.after(() => {
      stalled.destroy();
      return server.stop();
    });
    // More than the buffers of the system hold. Linux lets them grow to 36 MiB.
    for (let at = 0; at < 40; at++)
      assert.equal(await wire.send(command('SETRANGE', `${at}`, '999999', 'x')), ':1000000\r\n');
    stalled.write('SYNC\r\n');
    await until('the copy begins', async () => /sync_full:1\r/.test(await wire.send(command('INFO', 'stats'))));
    let fullReads = 0;
    await until('the copy waits for its client', async () => {
      const isFull = /mem_clients_normal:\d{6}/.test(await wire.send(command('INFO', 'memory')));
      fullReads = isFull ? fullReads + 1 : 0;
      return fullReads === 20;
    });
    wire.close();

    // The node would close the remaining connections after its time limit.
    let remaining: number | undefined;
    const { end } = ApiServer.prototype;
    t.mock.method(ApiServer.prototype, 'end', function (this: ApiServer) {
      remaining ??= this.stats().open;
      end.call(this);
    });
    await server.stop();
    assert.equal(remaining, 0);
  });
