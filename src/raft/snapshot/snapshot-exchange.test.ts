import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fromUtf8, silentLogger, utf8 } from '#base';
import { HandClock, until } from '#testing';
import { DiskStorage } from '../disk/disk-storage.ts';
import { isSnapshotName, snapshotName } from '../disk/snapshot-directory.ts';
import { MemoryStorage } from '../log/storage.ts';
import { TextMap } from '../test/cluster.ts';
import { SimulatedDisk } from '../test/simulated-disk.ts';
import { metadataOf, writeState } from '../test/storage.ts';
import type { SnapshotPiece } from '../wire/snapshot-frame.ts';
import { SnapshotExchange } from './snapshot-exchange.ts';

/** The exchange of a node in term 3 with the state of index 9. */
function exchangeWith(options: Partial<ConstructorParameters<typeof SnapshotExchange>[0]> = {}) {
  const acks: string[] = [];
  const sent: SnapshotPiece[] = [];
  const reports: [number, boolean][] = [];
  const exchange = new SnapshotExchange({
    storage: new MemoryStorage(),
    stateMachine: new TextMap(),
    transport: {
      start: () => {},
      send: () => {},
      sendSnapshotPiece: (_to, piece) => sent.push(piece) > 0,
      sendSnapshotAck: (_to, { status }) => acks.push(status) > 0,
      stop: async () => {},
    },
    clock: new HandClock(),
    logger: silentLogger,
    defer: (run) => run(),
    firstTransferId: 1,
    chunkBytes: 100,
    window: 8,
    timeoutMs: 1000,
    resendMs: 100,
    isOtherSnapshotOpen: () => false,
    closeOtherSnapshot: async () => {},
    state: () => ({
      index: 9,
      term: 3,
      confState: { voters: [1], learners: [2], votersOutgoing: [], learnersNext: [], autoLeave: false },
    }),
    term: () => 3,
    leader: () => undefined,
    onSent: () => {},
    reportToCore: (to, ok) => void reports.push([to, ok]),
    onRestored: () => {},
    step: () => {},
    onUnrecoverable: () => {},
    ...options,
  });
  return { exchange, sent, reports, acks };
}

test('if the core requests a snapshot while the receiver gets one that it asked for, the core must ask again later', () => {
  const { exchange, sent, reports } = exchangeWith();
  // The receiver lost its state and requests a snapshot. This transfer restores only the state machine; the receiver's
  // core is not informed.
  exchange.onAck(2, { transfer: 0, next: 0, status: 'wanted' });
  assert.equal(exchange.activeSendCount, 1);
  exchange.send(2);
  assert.deepEqual(reports, [[2, false]]);
  const last = sent.at(-1)!;
  exchange.onAck(2, { transfer: last.transfer, next: last.sequence + 1, status: 'done' });
  assert.equal(exchange.activeSendCount, 0);
  exchange.send(2);
  assert.equal(sent.filter(({ type }) => type === 'begin').length, 2);
  assert.deepEqual(reports, [[2, false]]);
});

test('if the core requests a snapshot during its own transfer, it gets the result of that transfer', () => {
  const { exchange, sent, reports } = exchangeWith();
  exchange.send(2);
  exchange.send(2);
  assert.deepEqual(reports, []);
  const last = sent.at(-1)!;
  exchange.onAck(2, { transfer: last.transfer, next: last.sequence + 1, status: 'done' });
  assert.deepEqual(reports, [[2, true]]);
});

/** A follower with a disk. Its first `failures` attempts to restore a snapshot fail. */
async function followerOnDisk(failures = 0) {
  const fileSystem = new SimulatedDisk().mount();
  const storage = await DiskStorage.open({ directory: '/log', segmentBytes: 65_536, fileSystem });
  const restored: [number, string][] = [];
  let attempts = 0;
  const stateMachine = Object.assign(new TextMap(), {
    async restore(chunks: AsyncIterable<Uint8Array>, { index }: { index: number }) {
      if (++attempts <= failures) throw new Error('no restore');
      for await (const chunk of chunks) restored.push([index, fromUtf8(chunk)]);
    },
  });
  const { exchange, acks } = exchangeWith({ storage, stateMachine });
  let transfers = 0;
  const receive = async (index: number, requested = false, state = `state ${index}`) => {
    const [transfer, metadata, data] = [++transfers, metadataOf(index, 3), utf8(state)];
    const outcome = () => acks.find((status) => status === 'done' || status === 'refused');
    acks.length = 0;
    exchange.onPiece(2, { type: 'begin', transfer, sequence: 0, term: 3, requested, metadata });
    exchange.onPiece(2, { type: 'data', transfer, sequence: 1, data });
    exchange.onPiece(2, { type: 'end', transfer, sequence: 2, stateBytes: data.length });
    await until('the transfer has ended', () => outcome() !== undefined);
    return outcome();
  };
  return { fileSystem, storage, exchange, restored, receive };
}

test('a snapshot that a failed installation has left on the disk is not restored under another index', async () => {
  const { storage, exchange, restored, receive } = await followerOnDisk();
  await writeState(storage, metadataOf(20, 3), 'state 20');
  assert.deepEqual([await receive(15), restored, exchange.isStateIntact], ['refused', [], true]);
  assert.deepEqual([await receive(20), restored], ['done', [[20, 'state 20']]]);
  await storage.close();
});

test('a snapshot that could not be loaded is replaced by the next one, even if that is not newer', async () => {
  for (const index of [15, 20, 21]) {
    const { fileSystem, storage, exchange, restored, receive } = await followerOnDisk(1);
    assert.deepEqual([await receive(20, false, 'damaged'), exchange.isStateIntact], ['refused', false]);
    assert.deepEqual([await receive(index), exchange.isStateIntact], ['done', true]);
    assert.deepEqual(restored, [[index, `state ${index}`]]);
    const snapshotNames = (await fileSystem.list('/log')).filter(isSnapshotName);
    assert.deepEqual(snapshotNames, [snapshotName(metadataOf(index, 3))]);
    await storage.close();
  }
});
