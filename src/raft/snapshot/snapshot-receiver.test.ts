import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { HandClock, turn } from '#testing';
import { TextMap } from '../test/cluster.ts';
import { metadataOf } from '../test/storage.ts';
import { SnapshotReceiver } from './snapshot-receiver.ts';

const metadata = metadataOf(5, 1);

for (const [name, judgement, stateBytes, status, restores] of [
  ['a complete snapshot is installed', 'accept', 2, 'done', 1],
  ['a snapshot with missing bytes is not installed', 'accept', 3, 'refused', 0],
  ['a rejected snapshot is not reported as installed', 'refuse', 2, 'refused', 0],
  ['a snapshot that the state already includes does not replace the state', 'redundant', 2, 'done', 0],
] as const)
  test(name, async () => {
    const machine = new TextMap();
    const statuses: string[] = [];
    const receiver = new SnapshotReceiver({
      timeoutMs: 1_000,
      silenceMs: 100,
      clock: new HandClock(),
      ack: (_, ack) => statuses.push(ack.status),
      decide: () => judgement,
      install: (_from, _begin, chunks) => machine.restore(chunks, metadata),
    });
    receiver.onPiece(2, { type: 'begin', transfer: 1, sequence: 0, term: 1, requested: false, metadata });
    receiver.onPiece(2, { type: 'data', transfer: 1, sequence: 1, data: utf8('[]') });
    receiver.onPiece(2, { type: 'end', transfer: 1, sequence: 2, stateBytes });
    await turn();
    assert.equal(
      statuses.find((one) => one !== 'progress'),
      status,
    );
    assert.equal(machine.restores, restores);
  });
