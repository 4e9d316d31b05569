/** Clients with near caches read keys while others write them. */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, before, describe, test } from 'node:test';
import { Worker } from 'node:worker_threads';
import { Client } from '#client';
import { onlyInFullRun, paceLoad, turn, until } from '#testing';
import { Cluster } from '../support/harness.ts';
import { Known, type ReaderData } from './near-reader.ts';

describe('a near cache', () => {
  let cluster: Cluster;
  let near: Client;
  let other: Client;

  before(async () => {
    cluster = await Cluster.start(3, ['--remove-failed-after', '1h']);
    const address = cluster.nodes.map((node) => `127.0.0.1:${node.rpcPort}`);
    near = new Client({ address, near: { maxBytes: 1_000_000, prefix: 'n:' } });
    other = new Client({ address });
  });

  after(async () => {
    await Promise.all([near.close(), other.close()]);
    await cluster.destroy();
  });

  const text = async (key: string): Promise<string> => Buffer.from((await near.get(key)) ?? []).toString();
  /** A hit returns the same Uint8Array again. */
  const isHit = async (key: string): Promise<boolean> => {
    const value = await near.get(key);
    return value !== undefined && value === (await near.get(key));
  };

  test('uses memory until another client writes, and returns its own writes immediately', async () => {
    await other.set('n:a', '1');
    await until('it is kept', () => isHit('n:a'));
    assert.equal(await text('n:a'), '1');
    await other.set('n:a', '2');
    await until('it hears of it', async () => (await text('n:a')) === '2');
    for (let i = 0; i < 100; i++) {
      await near.set('n:a', `${i}`);
      assert.equal(await text('n:a'), `${i}`);
    }
    await near.delete('n:a');
    assert.equal(await near.get('n:a'), undefined);
    await other.set('other', '1');
    await near.get('other');
    assert.equal(await isHit('other'), false);
  });

  test('returns the latest values after each node was killed and started again', { skip: onlyInFullRun }, async () => {
    const keys = Array.from({ length: 20 }, (_, i) => `n:k${i}`);
    let isWriting = true;
    let round = 0;
    const writing = (async () => {
      for (; isWriting; round++, await paceLoad()) await other.set(keys[round % keys.length]!, `${round}`);
    })();
    let hits = 0;
    const reading = (async () => {
      while (isWriting) {
        for (const key of keys) if (await isHit(key)) hits++;
        // Lets the event loop run. With hits alone, no event would be processed.
        await turn();
        await paceLoad();
      }
    })();
    for (const node of cluster.nodes) {
      await node.kill();
      const before = round;
      await until('writes go on', () => round > before + 100);
      node.start('--join', cluster.nodes.find((one) => one.isRunning && one !== node)!.serfAddress);
      await cluster.formed(3);
    }
    isWriting = false;
    await Promise.all([writing, reading]);
    assert.ok(hits > 0);
    for (const key of keys)
      await until(`${key} is as the cluster has it`, async () => {
        const right = await other.get(key);
        return (await text(key)) === Buffer.from(right!).toString();
      });
  });

  test('at the level lease, never returns an older value than any client has read or written before, even if the leader changes', {
    skip: onlyInFullRun,
  }, async () => {
    const address = cluster.nodes.map((node) => `127.0.0.1:${node.rpcPort}`);
    const keys = Array.from({ length: 4 }, (_, i) => `l:${i}`);
    const numbers = new Int32Array(new SharedArrayBuffer(4 * (keys.length + 2)));
    const known = new Known(keys, numbers);
    const workerData: ReaderData = { address, keys, numbers };
    const readers = [1, 2].map(async () => {
      const reader = new Worker(new URL('./near-reader.ts', import.meta.url), { workerData });
      // An error in the thread rejects this promise.
      await once(reader, 'exit');
    });
    let written = 0;
    const writing = (async () => {
      while (!known.isOver) {
        const key = keys[written++ % keys.length]!;
        await other.set(key, `${written}`);
        known.learn(key, written);
        await turn(20);
        await paceLoad(10);
      }
    })();
    const all = Promise.all([writing, ...readers]);
    const goesOn = async (what: string): Promise<void> => {
      const [hitsBefore, writtenBefore] = [known.hits, written];
      const isSo = () => known.hits > hitsBefore + 200 && written > writtenBefore + 50;
      await Promise.race([until(`${what}, and there are hits`, isSo), all]);
    };
    try {
      await goesOn('it begins');
      await other.admin.transferLeadership();
      await goesOn('leadership is handed over');
      for (const node of await cluster.nodesToRestart()) {
        await node.kill();
        await goesOn('one is killed');
        node.start('--join', cluster.nodes.find((one) => one.isRunning && one !== node)!.serfAddress);
        await cluster.formed(3);
      }
    } finally {
      known.end();
      await all;
    }
  });

  test('stops using its memory when no server is reachable', async () => {
    await other.set('n:last', '1');
    await until('it is kept', () => isHit('n:last'));
    for (const node of cluster.nodes) await node.kill();
    await until('reads fail', () =>
      near.get('n:last', { timeoutMs: 100 }).then(
        () => false,
        () => true,
      ),
    );
  });
});
