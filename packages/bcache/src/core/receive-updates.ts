// Processes the updates of other nodes. Example: b has seen the updates of a up to 5, and gets 8. It merges 8 at once,
// because the order does not matter, and asks for 6 and 7.

import { ByteReader } from '@dcache/base';
import { type Change, unwrapForwarded } from './change.js';
import { type Run, readChange } from './change-codec.js';
import { merge, type Witness } from './merge.js';
import { MessageType, readBatch } from './message.js';
import { nodeOf, type Position } from './positions.js';
import { flush, pull } from './send.js';
import type { ReplicatorState } from './state.js';

/** Merges a record that another node has made. All records take this path, however they arrive. */
export function receiveRecord(state: ReplicatorState, change: Change, witness?: Witness): void {
  const record = unwrapForwarded(change);
  // First the time: it decides how long the value still lives, and the stamp of this node's next write.
  state.time.observe(change.dot);
  // A node forwards a record whether or not it is outdated.
  if (merge(state.store, record, record === change ? witness : undefined)) state.stats.applied++;
}

/** The witness for a record whose origin has vouched for it. Only a fill has a stamp that is older than its dot. */
function voucherFor({ vouchers, positions }: ReplicatorState, { origin, stamp, dot }: Change): Witness | undefined {
  const voucher = stamp === dot ? undefined : vouchers.get(nodeOf(origin));
  if (voucher?.origin !== origin || voucher.dot >= dot) return undefined;
  return (asked) => {
    // A later record of the origin itself may have outdated this one.
    const position = positions.get(origin);
    const isLast = position.early.size === 0 && Math.max(position.dot, positions.ahead().get(origin) ?? 0) <= dot;
    return isLast ? voucher.witness(asked) : undefined;
  };
}

/** Takes a record outside its origin's sequence, for example the value that a node filled for all. */
export function receiveOutOfSequence(state: ReplicatorState, change: Change): void {
  receiveRecord(state, change, voucherFor(state, change));
  state.positions.receivedOutOfSequence(change.origin, change.dot);
}

/** Takes a batch of one origin's updates, from that node or any other, and asks for what is missing before it. */
export function receiveUpdates(state: ReplicatorState, from: string, bytes: Uint8Array): void {
  const { positions } = state;
  const batch = readBatch(bytes);
  if (batch.origin === state.own.origin) return;
  const position = positions.get(batch.origin);
  const before = position.seen;
  const reader = new ByteReader(bytes, batch.runAt);
  const run: Run = { dot: 0, space: undefined };
  let isNews = false;
  for (let i = 0; i < batch.count; i++) {
    const change = readChange(reader, run, batch.origin);
    if (!positions.mark(position, batch.first + i, change.dot)) continue;
    isNews = true;
    state.stats.received++;
    receiveRecord(state, change, voucherFor(state, change));
  }
  reader.end();
  if (isNews) state.log.add(batch);
  if (position.seen >= position.latest) position.pullUntilMs = 0;
  else if (position.seen > before) continuePull(state, position, from, bytes.length);
  else pullFromOrigin(state, position, from);
}

/** Bytes of one answer to a request for updates. */
const answerBytes = 1024 * 1024;
/** An answer of this size may have been cut off. */
const cutBytes = answerBytes - 64 * 1024;
/** Longest pause between two messages of one answer. */
const partMs = 250;

/** Some missing updates have arrived, and not all. The next ones are requested after the last message of the answer. */
function continuePull(state: ReplicatorState, position: Position, from: string, bytes: number): void {
  position.pulledBytes += bytes;
  const isOver =
    state.monotonicMs >= position.pullUntilMs || position.seen >= position.pulledTo || position.pulledBytes >= cutBytes;
  position.pullUntilMs = isOver ? 0 : state.monotonicMs + partMs;
  if (isOver) pullFromOrigin(state, position, from);
}

/** Asks the origin itself if it lives, otherwise the node that mentioned the updates. */
function pullFromOrigin(state: ReplicatorState, position: Position, other: string): void {
  pull(state, state.peers.includes(position.node) ? position.node : other, position);
}

/** Asks again for updates that are still missing: the origin half of the time, otherwise any peer. */
export function pullAgain(state: ReplicatorState, position: Position): void {
  if (position.seen >= position.latest || state.monotonicMs < position.pullUntilMs) return;
  const { node } = position;
  const peer = state.peers.includes(node) && state.random.next() < 0.5 ? node : state.randomPeer();
  if (peer !== undefined) pull(state, peer, position);
}

/** A peer is missing the updates from `first` to `last` of an origin. */
export function receivePull(state: ReplicatorState, from: string, origin: string, first: number, last: number): void {
  if (state.isStale) return;
  if (origin === state.own.origin) flush(state);
  const seen = state.positions.seen(origin);
  const reach = state.log.reach(origin, seen);
  if (reach <= first) {
    for (const { bytes } of state.log.range(origin, first, last, answerBytes)) state.sendBytes(from, bytes);
  } else if (seen >= first) state.send(from, { type: MessageType.tooOld, origin, reach });
}
