import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '@dcache/base';
import { HandClock } from '@dcache/testing';
import { TextMap } from '#test/cluster.js';
import { MemoryStorage } from '../log/storage.js';
import type { SnapshotPiece } from '../wire/snapshot-frame.js';
import { SnapshotExchange } from './snapshot-exchange.js';

/** The exchange of a leader in term 3 with the state of index 9. */
function leading(): { exchange: SnapshotExchange; sent: SnapshotPiece[]; reports: [number, boolean][] } {
  const sent: SnapshotPiece[] = [];
  const reports: [number, boolean][] = [];
  const exchange = new SnapshotExchange({
    storage: new MemoryStorage(),
    stateMachine: new TextMap(),
    transport: {
      start: () => {},
      send: () => {},
      sendSnapshotPiece: (_to, piece) => sent.push(piece) > 0,
      sendSnapshotAck: () => true,
      stop: async () => {},
    },
    clock: new HandClock(),
    logger: silentLogger,
    defer: (run) => run(),
    firstTransfer: 1,
    chunkBytes: 100,
    window: 8,
    timeoutMs: 1000,
    resendMs: 100,
    isBusy: () => false,
    release: async () => {},
    state: () => ({
      index: 9,
      term: 3,
      confState: { voters: [1], learners: [2], votersOutgoing: [], learnersNext: [], autoLeave: false },
    }),
    term: () => 3,
    leader: () => undefined,
    onSent: () => {},
    report: (to, ok) => void reports.push([to, ok]),
    onRestored: () => {},
    step: () => {},
    onUnrecoverable: () => {},
  });
  return { exchange, sent, reports };
}

test('if the core requests a snapshot while the receiver gets one that it asked for, the core must ask again later', () => {
  const { exchange, sent, reports } = leading();
  // The receiver lost its state and requests a snapshot. This transfer restores only the state machine; the receiver's
  // core is not informed.
  exchange.onAck(2, { transfer: 0, next: 0, status: 'wanted' });
  assert.equal(exchange.sending, 1);
  exchange.send(2);
  assert.deepEqual(reports, [[2, false]]);
  const last = sent.at(-1)!;
  exchange.onAck(2, { transfer: last.transfer, next: last.sequence + 1, status: 'done' });
  assert.equal(exchange.sending, 0);
  exchange.send(2);
  assert.equal(sent.filter(({ type }) => type === 'begin').length, 2);
  assert.deepEqual(reports, [[2, false]]);
});

test('if the core requests a snapshot during its own transfer, it gets the result of that transfer', () => {
  const { exchange, sent, reports } = leading();
  exchange.send(2);
  exchange.send(2);
  assert.deepEqual(reports, []);
  const last = sent.at(-1)!;
  exchange.onAck(2, { transfer: last.transfer, next: last.sequence + 1, status: 'done' });
  assert.deepEqual(reports, [[2, true]]);
});
