import assert from 'node:assert/strict';
import dns from 'node:dns/promises';
import { EventEmitter, once } from 'node:events';
import { syncBuiltinESMExports } from 'node:module';
import { createServer } from 'node:net';
import { test } from 'node:test';
import { until } from '#testing';
import type { Serf, SerfError } from './index.ts';
import { sees, start } from './test/node.ts';

test('a failed join reports the error of each address', async () => {
  const closed = createServer().listen(0, '127.0.0.1');
  await once(closed, 'listening');
  const { port } = closed.address() as { port: number };
  await new Promise((resolve) => closed.close(resolve));
  const one = await start('one');
  await assert.rejects(one.join([`127.0.0.1:${port}`, '[zz]:1', one.address]), (error: SerfError) => {
    assert.equal(error.code, 'join-failed');
    assert.match(error.message, /ECONNREFUSED/);
    assert.match(error.message, /address must be .*, got "\[zz\]:1"/);
    assert.match(error.message, /this is the member's own address/);
    return true;
  });
  await assert.rejects(one.join([]), { code: 'join-failed' });
});

test('a failed join reports each address once, also if the response has another key', async () => {
  const key = (byte: number): string[] => [Buffer.alloc(16, byte).toString('base64')];
  const one = await start('one', { keyring: key(1) });
  const two = await start('two', { keyring: key(2) });
  await assert.rejects(two.join([one.address]), {
    message: `failed to join any address: ${one.address} sent an invalid response: no installed key can decrypt the message: the nodes have different Serf keys`,
  });
  await assert.rejects(two.join(['127.0.0.1:1']), {
    message: 'failed to join any address: 127.0.0.1:1: connect ECONNREFUSED',
  });
});

test('a join returns the number of addresses that answered, and resolves host names', async () => {
  const one = await start('one');
  const two = await start('two');
  const three = await start('three');
  const { port } = one.localMember();
  assert.equal(await three.join([`localhost:${port}`, two.address, '127.0.0.1:1']), 2);
  await Promise.all([sees(one, 'two', 'alive'), sees(two, 'one', 'alive')]);
});

test('a join can be aborted', async () => {
  const silent = createServer(() => {}).listen(0, '127.0.0.1');
  await once(silent, 'listening');
  const { port } = silent.address() as { port: number };
  const one = await start('one', { streamTimeoutMs: 60_000 });
  const abort = new AbortController();
  const joining = one.join([`127.0.0.1:${port}`], { signal: abort.signal });
  await once(silent, 'connection');
  abort.abort(new Error('enough'));
  await assert.rejects(joining, /enough/);
  silent.close();
});

test('an aborted join returns the number of addresses that had answered', async () => {
  const silent = createServer(() => {}).listen(0, '127.0.0.1');
  await once(silent, 'listening');
  const { port } = silent.address() as { port: number };
  const one = await start('one');
  const two = await start('two', { streamTimeoutMs: 60_000 });
  const abort = new AbortController();
  const connected = once(silent, 'connection');
  const joining = two.join([`127.0.0.1:${port}`, one.address], { signal: abort.signal });
  await Promise.all([sees(two, 'one', 'alive'), sees(one, 'two', 'alive'), connected]);
  abort.abort(new Error('enough'));
  assert.equal(await joining, 1);
  silent.close();
});

test('a member continues its search for given members, even if others answer, until it stops', async () => {
  const one = await start('one');
  const two = await start('two');
  const free = createServer().listen(0, '127.0.0.1');
  await once(free, 'listening');
  const { port } = free.address() as { port: number };
  await new Promise((resolve) => free.close(resolve));
  const told: string[] = [];
  const faults = new EventEmitter();
  const seeker = two.seek([one.address, two.address, `localhost:${port}`], {
    onFault: (address) => {
      told.push(address);
      faults.emit('told');
    },
  });
  const isTold = once(faults, 'told');
  assert.deepEqual(await seeker.start(), []);
  await Promise.all([sees(two, 'one', 'alive'), isTold]);
  const three = await start('three', { bind: `127.0.0.1:${port}` });
  await Promise.all([sees(two, 'three', 'alive'), sees(three, 'one', 'alive')]);
  assert.deepEqual(told, [`localhost:${port}`]);
});

test('a member that restarts before others notice, and joins no one, soon finds its pool again', async () => {
  // Neither a push/pull nor a reconnect happens during the test.
  const rare = { pushPullIntervalMs: 3_600_000, reconnectIntervalMs: 3_600_000, suspicionMult: 60 };
  const [one, two, three] = [await start('one', rare), await start('two', rare), await start('three', rare)];
  await Promise.all([two.join([one.address]), three.join([one.address])]);
  await Promise.all([sees(two, 'three', 'alive'), sees(three, 'two', 'alive')]);
  const isSilent = (serf: Serf): boolean => serf.stats().queuedClaims + serf.stats().queuedIntents === 0;
  // Wait until gossip has ended, because it would also tell the restarted member about the others.
  await until('nothing is gossiped any more', () => [one, two, three].every(isSilent));
  const bind = one.address;
  await one.stop();
  const again = await start('one', { ...rare, bind, tags: { run: 'second' } });
  await Promise.all([sees(again, 'two', 'alive'), sees(again, 'three', 'alive')]);
  await until('the new one is known', () => two.member('one')?.tags.get('run') === 'second');
  assert.equal(three.member('one')?.status, 'alive');
});

test('a DNS lookup without response delays neither an aborted join nor one that is answered elsewhere', async (t) => {
  const [one, two] = [await start('one'), await start('two')];
  const { lookup } = dns;
  let lookups = 0;
  t.after(() => {
    dns.lookup = lookup;
    syncBuiltinESMExports();
  });
  dns.lookup = (() => {
    lookups++;
    return new Promise(() => {});
  }) as unknown as typeof lookup;
  syncBuiltinESMExports();
  const abort = new AbortController();
  const joining = two.join(['hangs.example:1', one.address], { signal: abort.signal });
  await sees(two, 'one', 'alive');
  abort.abort(new Error('enough'));
  assert.equal(await joining, 1);
  await assert.rejects(two.join(['hangs.example:1'], { signal: AbortSignal.timeout(1) }), { name: 'TimeoutError' });
  assert.equal(lookups, 1, 'a lookup that is under way is not begun again');
});

test('a stopped search is released from memory', async () => {
  const [one, two] = [await start('one'), await start('two')];
  const heard: string[] = [];
  const [stopped, going] = ['stopped', 'going'].map((name) => {
    const seeker = two.seek([one.address]);
    seeker.lost = () => void heard.push(name);
    return seeker;
  });
  await Promise.all([stopped!.start(), going!.start()]);
  await sees(two, 'one', 'alive');
  stopped!.stop();
  await one.leave();
  await sees(two, 'one', 'left');
  assert.deepEqual(heard, ['going']);
});

test('a search reports why an address was not joined', async (t) => {
  const one = await start('one');
  const reasonAt = (address: string, tryMs = 5_000): Promise<unknown> =>
    new Promise((resolve) => {
      const seeker = one.seek([address], {
        tryMs,
        slowMs: tryMs,
        onFault: (_address, _text, reason) => {
          seeker.stop();
          resolve(reason);
        },
      });
      void seeker.start();
    });
  assert.equal(await reasonAt('127.0.0.1:1'), 'not-listening');
  assert.equal(await reasonAt((await start('two', { keyring: [Buffer.alloc(16).toString('base64')] })).address), 'key');
  assert.equal(await reasonAt((await start('four', { label: 'other' })).address), 'label');
  for (const reason of ['closed', 'no-answer']) {
    const other = createServer((socket) =>
      socket.on('error', () => {}).on('data', () => reason === 'closed' && socket.end()),
    );
    t.after(() => void other.close());
    await once(other.listen(0, '127.0.0.1'), 'listening');
    const { port } = other.address() as { port: number };
    assert.equal(await reasonAt(`127.0.0.1:${port}`, reason === 'closed' ? 5_000 : 50), reason);
  }
  const lookup = t.mock.method(dns, 'lookup', () => Promise.reject(new Error('no such host')));
  syncBuiltinESMExports();
  const ofName = await reasonAt('localhost:1');
  lookup.mock.restore();
  syncBuiltinESMExports();
  assert.equal(ofName, 'unresolved');
  assert.equal(await reasonAt((await start('one')).address), 'same-name');
});
