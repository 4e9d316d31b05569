/**
 * A connection changes its owner several times: from the multiplexer to TLS, to a fast path, and to `node:http` or the
 * main thread. Each owner must receive the bytes that the previous one has buffered, in their order.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { after, before, describe, test } from 'node:test';
import { connect as connectTls } from 'node:tls';
import { SeededRandom, silentLogger } from '#base';
import { noThreads, seedCount, TestCa, temporaryDirectory, turn, until } from '#testing';
import { deriveRoot } from '../config/security/derived-certificate.ts';
import type { Server } from '../node/server.ts';
import { connectCutting, httpPipeline, type Pipeline, respPipeline } from '../test/pipelines.ts';
import { command, portOf, started } from '../test/thread-node.ts';
import { ClientTls } from './client-tls.ts';

const firstSeed = Number(process.env['PROPERTY_SEED'] ?? 1);
/** With this seed, `node:http` pauses its parser while TLS has further decrypted bytes. */
const pausingSeed = 418_664_393;
const seeds = [pausingSeed, ...Array.from({ length: seedCount(600, 40) }, (_, at) => firstSeed + at)];
const authority = new TestCa(temporaryDirectory('handover-'), 'ca');
const { cert, key } = authority.issue('localhost');

const protocols = {
  HTTP: {
    generate: httpPipeline,
    last: Buffer.from('GET /-/live HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n'),
    check(responses: string, { requests }: Pipeline): void {
      const statuses = [...responses.matchAll(/HTTP\/1\.1 (\d{3})/g)].map(([, status]) => status);
      assert.deepEqual(statuses, Array(requests.length + 1).fill('200'));
    },
  },
  RESP: {
    generate: respPipeline,
    last: command('QUIT'),
    check(replies: string, { requests }: Pipeline): void {
      assert.doesNotMatch(replies, /^-/m);
      assert.equal(replies.match(/^[+:]/gm)?.length, requests.length + 1);
    },
  },
};

const secret = 'a secret of the embedded cluster';

for (const owner of ['the main thread', 'I/O threads', 'the port of an embedded node'] as const)
  for (const hasTls of [false, true]) {
    const ioThreads = owner === 'I/O threads' ? 2 : 0;
    const isEmbedded = owner === 'the port of an embedded node';
    describe(`${hasTls ? 'with' : 'without'} TLS, on ${owner}`, { skip: ioThreads > 0 && noThreads }, () => {
      let server: Server;
      let port: number;
      const ca = isEmbedded ? Buffer.from(deriveRoot(secret, 'client')) : readFileSync(authority.cert);
      const clientTls = new ClientTls(secret, silentLogger, (socket) => server.acceptRedisClient(socket));
      const listener = createServer({ allowHalfOpen: true }, (socket) => clientTls.accept(socket));
      before(async () => {
        const tls = hasTls && !isEmbedded && { serverTlsCertFile: cert, serverTlsKeyFile: key };
        server = await started({ ioThreads, ...tls });
        if (isEmbedded) await once(listener.listen(0, '127.0.0.1'), 'listening');
        port = isEmbedded ? (listener.address() as AddressInfo).port : portOf(server);
      });
      after(() => {
        listener.close();
        return server.stop();
      });

      /** Sends the bytes, and returns everything that arrives until the server closes the connection. */
      async function exchange(random: SeededRandom, bytes: Buffer): Promise<string> {
        const socket = await connectCutting(random, port, hasTls ? ca : undefined);
        let received = '';
        socket.on('data', (part: Buffer) => (received += part.toString('latin1'))).on('error', () => {});
        socket.write(bytes);
        await until('the server closes the connection', () => socket.destroyed);
        return received;
      }

      if (hasTls)
        test('an upload that follows a large response is not dropped while `node:http` has paused its parser', async () => {
          const pipeline = httpPipeline(new SeededRandom(2_111_090_771), 'HTTP-2111090771');
          for (let round = 0; round < 20; round++) {
            const socket = connectTls({ port, host: '127.0.0.1', servername: 'localhost', ca });
            let received = '';
            socket.on('data', (part: Buffer) => (received += part.toString('latin1'))).on('error', () => {});
            for (const request of [...pipeline.requests, protocols.HTTP.last]) {
              socket.write(request);
              await turn();
            }
            await until('the server closes the connection', () => socket.destroyed);
            protocols.HTTP.check(received, pipeline);
          }
        });

      for (const [name, { generate, last, check }] of Object.entries(protocols))
        test(`pipelined ${name} requests store the bytes that were sent, wherever the stream is cut`, async () => {
          for (const seed of seeds) {
            const random = new SeededRandom(seed);
            const pipeline = generate(random, `${name}-${seed}`);
            const responses = await exchange(random, Buffer.concat([...pipeline.requests, last]));
            const reads = [command('MGET', ...pipeline.values.keys()), command('FLUSHALL'), command('QUIT')];
            const stored = await exchange(random, Buffer.concat(reads));
            // An array of values has the same encoding as a command.
            const expected = `${command(...pipeline.values.values()).toString('latin1')}+OK\r\n+OK\r\n`;
            assert.ok(stored === expected, `seed ${seed}: a stored value differs from its request`);
            check(responses, pipeline);
          }
        });
    });
  }
