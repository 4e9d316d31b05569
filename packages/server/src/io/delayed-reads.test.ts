import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, before, describe, test } from 'node:test';
import { SeededRandom } from '@dcache/base';
import { until } from '@dcache/testing';
import type { Server } from '../server.js';
import { command, metricOf, noThreads, portOf, started, Wire } from './thread-node.test.helper.js';

const bulk = (text: string): string => `$${text.length}\r\n${text}\r\n`;

for (const readConsistency of ['linearizable', 'local'] as const)
  describe(`${readConsistency} reads behind writes in an I/O thread`, { skip: noThreads }, () => {
    let server: Server;
    const wires: Wire[] = [];
    /** A connection whose commands the I/O thread runs. */
    const connected = async (): Promise<Wire> => {
      const wire = new Wire(portOf(server));
      wires.push(wire);
      await wire.send();
      return wire;
    };

    before(async () => {
      server = await started({ ioThreads: 1, readConsistency });
    });

    after(async () => {
      for (const wire of wires) wire.close();
      await server.stop();
    });

    test('do not delay the writes of other keys, and are counted once', async () => {
      const wire = await connected();
      const gets = (): Promise<number> =>
        metricOf(server, 'dcache_request_duration_seconds_count{protocol="resp",verb="get"}');
      const [index, counted] = [server.status().appliedIndex, await gets()];
      const keys = Array.from({ length: 1_000 }, (_, at) => `own:${at}`);
      const replies = await wire.send(
        Buffer.concat(keys.flatMap((key) => [command('SET', key, key), command('GET', key)])),
      );
      assert.equal(replies, keys.map((key) => `+OK\r\n${bulk(key)}`).join(''));
      const entries = server.status().appliedIndex - index;
      assert.ok(entries < 250, `${entries} entries of the log for 1,000 writes`);
      assert.equal((await gets()) - counted, 1_000);
    });

    test('keep their place and their value if the main thread has to answer some of them', async () => {
      const wire = await connected();
      const random = new SeededRandom(3);
      for (let round = 0; round < 20; round++) {
        const steps = Array.from({ length: 40 }, (_, at): [Buffer, string] => {
          const [key, value] = [`key${random.below(8)}`, `${round}:${at}`];
          const write = command('SET', key, value);
          const choice = random.below(8);
          // The thread finds only afterwards that it cannot answer: the command is faulty, or the value has grown.
          if (choice === 0)
            return [
              Buffer.concat([write, command('GETRANGE', key, 'x', '1')]),
              '+OK\r\n-ERR value is not an integer or out of range\r\n',
            ];
          if (choice > 1) return [Buffer.concat([write, command('GET', key)]), `+OK\r\n${bulk(value)}`];
          const large = `large:${value}`;
          const parts = [command('SETRANGE', large, '300000', 'x'), command('GET', large), command('DEL', large)];
          return [Buffer.concat(parts), `:300001\r\n${bulk(`${'\0'.repeat(300_000)}x`)}:1\r\n`];
        });
        const replies = await wire.send(Buffer.concat(steps.map(([bytes]) => bytes)));
        assert.ok(replies === steps.map(([, reply]) => reply).join(''), `round ${round}`);
      }
    });

    test('are answered for a client that has ended its side', async () => {
      const { socket } = await connected();
      let text = '';
      socket.on('data', (part) => {
        text += part;
      });
      socket.end(
        Buffer.concat([command('SET', 'half', '1'), command('GETRANGE', 'half', 'x', '1'), command('GET', 'half')]),
      );
      await once(socket, 'close');
      assert.match(text, /^\+OK\r\n-ERR .*\r\n\$1\r\n1\r\n$/);
    });

    test('wait for a client that does not read', async () => {
      const [wire, other] = [await connected(), await connected()];
      const value = 'x'.repeat(200_000);
      await wire.send(command('SET', 'wide', value));
      const hits = (): Promise<number> => metricOf(server, 'dcache_read_hits_total');
      const before = await hits();
      wire.socket.pause();
      wire.socket.write(
        Buffer.concat([command('SET', 'first', '1'), ...Array<Buffer>(300).fill(command('GET', 'wide'))]),
      );
      await until('the reads have begun', async () => (await hits()) > before);
      await other.send(command('SET', 'later', '1'));
      assert.ok((await hits()) - before < 200);
      wire.socket.removeAllListeners('data');
      let bytes = 0;
      wire.socket.resume().on('data', (part) => {
        bytes += part.length;
      });
      await until('all are answered', () => bytes === '+OK\r\n'.length + 300 * bulk(value).length);
    });
  });
