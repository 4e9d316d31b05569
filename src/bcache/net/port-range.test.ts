import assert from 'node:assert/strict';
import { test } from 'node:test';
import { systemClock } from '#base';
import { Listener } from './listener.ts';
import { resolveNetwork } from './options.ts';
import { expandRange, openFirstFreeAddress } from './port-range.ts';

test('peers can have a port range, or use the range of listen', () => {
  const { peers } = resolveNetwork({ listen: '[::1]:7-8', peers: ['web-1', '[::2]:1-2', 'b:5'] }, false);
  assert.deepEqual(peers, ['web-1:7', 'web-1:8', '[::2]:1', '[::2]:2', 'b:5']);
});

test('invalid ranges, and ports that the processes of a range cannot share, are rejected', () => {
  for (const listen of ['a:0-5', 'a:9-8', 'a:1-257', 'a:65535-65536', 'a:1-', ':1-2'])
    assert.throws(() => resolveNetwork({ listen }, false), /listen/);
  for (const more of [{ streamPort: 9 }, { advertise: 'b:1' }])
    assert.throws(() => resolveNetwork({ listen: 'a:1-2', ...more }, false), /each process needs its own port/);
});

test('the stream listener does not take a port that is reserved for gossip', async () => {
  const own = { cluster: 'c', node: 'a', incarnation: '1', keys: () => [] };
  const reserved = Array.from({ length: 21_846 }, (_, i) => i * 3);
  for (let i = 0; i < 20; i++) {
    const listener = new Listener({ identity: own, tls: undefined, clock: systemClock, onMessage() {}, onError() {} });
    const port = await listener.listen('127.0.0.1', 0, reserved);
    await listener.close();
    assert.notEqual(port % 3, 0);
  }
});

test('only a port that is in use advances to the next port of a range', async () => {
  const tryPorts = async (...codes: string[]): Promise<unknown[]> => {
    const tried: string[] = [];
    const open = async (address: string): Promise<string> => {
      const code = codes[tried.push(address) - 1];
      if (code !== undefined) throw Object.assign(new Error(code), { code });
      return address;
    };
    return [await openFirstFreeAddress('a:1-3', open).catch((error: Error) => error.message), tried.join()];
  };
  const inUse = 'address-in-use';
  assert.deepEqual(await tryPorts(), ['a:1', 'a:1']);
  assert.deepEqual(await tryPorts(inUse, inUse), ['a:3', 'a:1,a:2,a:3']);
  assert.deepEqual(await tryPorts(inUse, inUse, inUse), [inUse, 'a:1,a:2,a:3']);
  assert.deepEqual(await tryPorts(inUse, 'cannot-listen'), ['cannot-listen', 'a:1,a:2']);
});

test('a descending range is rejected instead of being empty', () => {
  assert.throws(() => expandRange('peers', '127.0.0.1:9-8'), /must be ascending/);
});
