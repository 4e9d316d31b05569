import assert from 'node:assert/strict';
import { Socket } from 'node:net';
import { test } from 'node:test';
import { ClientResources } from './client-resources.ts';

test('a connection that moves through many nodes has one listener, and holds memory only at the last', () => {
  const socket = new Socket();
  const nodes = [1, 2, 3].map(() => new ClientResources());
  const used = (): number[] => nodes.map(({ responses }) => responses.usedBytes);
  for (const node of nodes) node.responseShareOf(socket).hold(100);
  assert.deepEqual([socket.listenerCount('close'), used()], [1, [0, 0, 100]]);
  socket.emit('close');
  assert.deepEqual(used(), [0, 0, 0]);
});
