/**
 * Watches and near caches with invalid options, missing rights or slow readers. Each client gets a clear error, and
 * others are not affected.
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { type Change, Client, type ClientError } from '#client';
import { eventually, onlyInFullRun, until } from '#testing';
import { http, Node } from '../support/harness.ts';

describe('a node with many watches', { skip: onlyInFullRun }, () => {
  const reader = 'reader-token-0123456789';
  const writer = 'writer-token-0123456789';
  let node: Node;
  const clients: Client[] = [];
  const client = (options: Partial<ConstructorParameters<typeof Client>[0]> = {}): Client => {
    const one = new Client({ address: `127.0.0.1:${node.rpcPort}`, token: writer, ...options });
    clients.push(one);
    return one;
  };

  before(async () => {
    const file = join(tmpdir(), `dcache-watch-bounds-${process.pid}`);
    writeFileSync(file, `read ${reader}\n${writer}\n`);
    node = (await Node.create('watched', ['--auth-token-file', file, '--watch-bytes', '4mb'])).start('--bootstrap');
    await eventually('it serves', async () => (await http(node.rpcPort, 'GET', '/-/ready')).status === 200);
  });

  after(async () => {
    await Promise.all(clients.map((one) => one.close()));
    await node.kill();
  });

  test('reports what is wrong with a position', async () => {
    const { position } = (await firstOf(client(), 'position:')) as Change;
    const refused = async (from: string, message: RegExp): Promise<void> => {
      await assert.rejects(client().watch({ position: from }).next(), (error: ClientError) => {
        assert.equal(error.code, 'bad-argument');
        assert.match(error.message, message);
        return true;
      });
    };
    const [cluster] = position.split('-') as [string];
    await refused(`${cluster}-999999999`, /is later than the last write of this cluster/);
    await refused(position.replace(cluster, 'fedcba9876543210'), /is from cluster fedcba9876543210/);
    await refused('yesterday', /use a position from this cluster's watch events/);
  });

  test('a client that does not read a busy watch uses little memory, and other clients miss no change', async () => {
    const socket = connect(node.rpcPort, '127.0.0.1');
    socket.write(`GET /-/watch?prefix=busy: HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer ${writer}\r\n\r\n`);
    let text = '';
    const hear = (part: Buffer): void => {
      text = (text + part.toString('latin1')).slice(-100_000);
    };
    socket.on('data', hear);
    await until('it has begun', () => text.includes('id: '));
    socket.pause();
    let heard = 0;
    let compactions = 0;
    await new Promise<void>((onStart, reject) => {
      (async () => {
        for await (const { kind } of client().watch({ prefix: 'busy:', onStart: () => onStart() }))
          if (kind === 'compacted') compactions++;
          else heard++;
      })().catch(reject);
    });
    const other = client();
    const long = 'x'.repeat(2_000);
    const entries = (from: number) =>
      Array.from({ length: 500 }, (_, i) => ({ key: `busy:${from + i}${long}`, value: '' }));
    // Ten times the amount of changes that the node keeps, and more than the buffers of the connection can hold.
    for (let written = 0; written < 20_000; written += 500) {
      await other.setMany(entries(written));
      await until('who reads has heard of all', () => heard === written + 500);
    }
    assert.equal(compactions, 0);
    socket.resume();
    await until('it is told what it missed', () => text.includes('"compacted"'));
    await other.set('busy:last', '');
    await until('it goes on', () => text.includes('busy:last'));
    socket.destroy();
  });

  test('a thousand clients can watch one key, and all of them are notified', async () => {
    const [one, two] = [client(), client()];
    let begun = 0;
    let heard = 0;
    for (let i = 0; i < 1_000; i++)
      void (async () => {
        const watch = (i % 2 === 0 ? one : two).watch({ keys: ['one'], onStart: () => void begun++ });
        for await (const _ of watch) heard++;
      })().catch(() => {});
    await until('all watch', () => begun === 1_000);
    await client().set('one', '1');
    await until('all have heard', () => heard === 1_000);
  });

  test('a client with a read-only token can use a near cache, and one without a valid token gets an error', async () => {
    await client().set('kept', '1');
    for (const level of ['local', 'lease'] as const) {
      const near = { maxBytes: 100_000, level };
      const keeper = client({ token: reader, near });
      await until(`it is kept (${level})`, async () => {
        const value = await keeper.get('kept');
        return value === (await keeper.get('kept'));
      });
      await assert.rejects(client({ token: 'of-nobody-0123456789', near }).get('kept'), { code: 'unauthenticated' });
    }
    assert.throws(() => client({ near: { maxBytes: 1 } }), { message: /near.maxBytes is 1; it must be/ });
    assert.throws(() => client({ near: { maxBytes: 5_000, level: 'linearizable' as 'lease' } }), {
      message: /near.level is .*linearizable.*; it must be local or lease/,
    });
  });
});

/** Writes keys with the prefix until a watch returns the first change. */
async function firstOf(client: Client, prefix: string): Promise<Change | undefined> {
  let first: Change | undefined;
  const watching = (async () => {
    for await (const change of client.watch({ prefix })) {
      first = change;
      return;
    }
  })();
  while (!first) await client.set(`${prefix}1`, '');
  await watching;
  return first;
}
