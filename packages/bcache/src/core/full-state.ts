// A node that is new, or was away for long, takes all records of another one in chunks, while it already serves
// requests. Example: b joins and asks a for its state. A value that b gets meanwhile from c stays, if it is newer than
// that in the state. `send.ts` requests the state, and `state-transfer.ts` has its format.

import { witnessOf } from './certainty.js';
import { type Change, ChangeKind } from './change.js';
import { holds } from './contents.js';
import { MessageType, type PositionEntry, statusEntry, statusOf } from './message.js';
import { covers } from './positions.js';
import { advanceReadiness, becomeReady } from './readiness.js';
import { receiveRecord } from './receive-updates.js';
import { isClearlyMore, minSurplus, refillMs } from './refill.js';
import { askAllPositions, flush, sendPositions } from './send.js';
import type { ReplicatorState } from './state.js';
import { StateDonor, type StatePart, type StateReceiver } from './state-transfer.js';

/** A transfer has failed if its sender sends nothing for this time, in milliseconds. */
const silenceMs = 5_000;
const maxDonors = 4;

/** A peer asks for this node's full state. `isStale`: the peer was away for long. */
export function receiveStateRequest(state: ReplicatorState, from: string, id: number, isStale: boolean): void {
  // A duplicate of a request. A second state, begun later, would get mixed up with the first.
  if (state.requests.get(from) === id) return;
  state.requests.set(from, id);
  state.donors = state.donors.filter((donor) => donor.to !== from);
  // If all nodes were away for long, none has a better state.
  const mayGive = !state.isStale || isStale;
  if (state.donors.length >= maxDonors || !mayGive) {
    state.send(from, { type: MessageType.stateBusy, id });
    return;
  }
  flush(state);
  const entries: PositionEntry[] = [];
  for (const { origin, seen, dot } of state.positions.all()) entries.push({ origin, seen, dot, reach: 0 });
  for (const [origin, { seen, dot }] of state.positions.last()) entries.push({ origin, seen, dot, reach: isGoneMark });
  entries.push(statusEntry({ ...state.status, vouchesSince: state.receivedSince }));
  state.donors.push(new StateDonor(id, from, state.store, state.monotonicMs));
  state.send(from, { type: MessageType.stateBegin, id, entries });
}

/** `reach` of an origin that is gone, at the beginning of a full state. */
const isGoneMark = 1;

/** Makes the next chunk for each node that takes a state from this one. */
export function sendChunks(state: ReplicatorState): void {
  for (const donor of state.donors.filter(({ mayGive }) => mayGive)) {
    const { id, to } = donor;
    const body = donor.chunk();
    if (body !== undefined) state.send(to, { type: MessageType.stateChunk, id, index: donor.index++, body });
    else {
      // The first eviction can have happened since the state began.
      if (state.store.hasDropped) sendPositions(state, to, false, 0);
      state.send(to, { type: MessageType.stateEnd, id, index: donor.index });
      state.donors.splice(state.donors.indexOf(donor), 1);
    }
  }
}

/**
 * Asks for one more chunk in each turn of the event loop. If the node asked at once, the next chunk would arrive while it
 * still reads the socket, and the application would wait for dozens of chunks.
 */
export function askForChunk(state: ReplicatorState): void {
  const { receiver } = state;
  if (receiver === undefined || receiver.unconfirmed === 0) return;
  receiver.unconfirmed--;
  state.send(receiver.from, { type: MessageType.stateMore, id: receiver.id });
}

/** The receiver of a state is ready for another chunk. */
export function receiveStateMore(state: ReplicatorState, from: string, id: number): void {
  state.donors.find((donor) => donor.to === from && donor.id === id)?.more(state.monotonicMs);
}

/** The peer cannot give its state now. Another exchange of positions leads to another request. */
export function receiveStateBusy(state: ReplicatorState, from: string, id: number): void {
  if (receiverOf(state, from, id) !== undefined) abortState(state);
}

export function receiveStatePart(state: ReplicatorState, from: string, index: number, message: StatePart): void {
  const receiver = receiverOf(state, from, message.id);
  if (receiver === undefined) return;
  receiver.heardAtMs = state.monotonicMs;
  for (const part of receiver.due(index, message)) {
    if (part.type === MessageType.stateBegin) receiver.begin(state.store, part.entries, witnessOf(state, part.entries));
    else if (part.type === MessageType.stateChunk) takeChunk(state, receiver, part);
    else finish(state, receiver);
  }
}

type StateChunk = Extract<StatePart, { readonly type: typeof MessageType.stateChunk }>;

function takeChunk(state: ReplicatorState, receiver: StateReceiver, { body }: StateChunk): void {
  const { store, time } = state;
  const restores = isRestoring(state, receiver);
  receiver.read(
    body,
    (change) => {
      if (!(receiver.isRefill ? restores && change.kind === ChangeKind.set : isNews(state, change))) return;
      const { size } = store.entries;
      receiveRecord(state, change, receiver.witness);
      state.positions.cameAhead(change.origin, change.dot);
      if (receiver.isRefill && state.positions.hasSeen(change.origin, change.dot))
        receiver.keysGained += store.entries.size - size;
    },
    (tombstone) => {
      receiver.hasHashedTombstones = true;
      if (receiver.isRefill) return;
      time.observe(tombstone[1]);
      store.deletions.hashedTombstones.addFromPeer(tombstone);
    },
  );
  receiver.unconfirmed++;
}

/**
 * Whether a record is new to this node. If the node has seen the record before but no longer has it, the record was
 * overwritten, deleted or evicted here, and is not restored.
 */
function isNews({ positions, store }: ReplicatorState, change: Change): boolean {
  return !positions.hasSeen(change.origin, change.dot) || holds(store, change);
}

/** Whether a transfer restores values that this node counts as seen. */
function isRestoring({ refill }: ReplicatorState, receiver: StateReceiver): boolean {
  return receiver.isRefill && refill !== undefined && covers(receiver.positions, refill.positions);
}

/** Version 0.7.0 sends no status, but each of its evictions leaves a hashed tombstone. */
function isPartial({ peerReports }: ReplicatorState, receiver: StateReceiver): boolean {
  if (peerReports.get(receiver.from)?.status?.isPartial === true) return true;
  return statusOf(receiver.positions)?.isPartial ?? receiver.hasHashedTombstones;
}

function finishRefill(state: ReplicatorState, receiver: StateReceiver): void {
  const refill = state.refill!;
  refill.taken.add(receiver.from);
  const { size } = state.store.entries;
  refill.hasGained = isClearlyMore(size, size - receiver.keysGained);
  // Version 0.8.0, which does not vouch, also counts the keys that have expired since its last sweep.
  const expired = receiver.witness === undefined ? size / 10 : 0;
  if (!refill.hasGained) refill.surplus = Math.max(refill.surplus * 2, minSurplus, 2 * receiver.surplus, expired);
  if (isRestoring(state, receiver) && !isPartial(state, receiver)) state.refill = undefined;
}

/** This node now has all that the sender had when it began. */
function adopt(state: ReplicatorState, receiver: StateReceiver): void {
  const { positions, own } = state;
  receiver.end(state.store);
  for (const { origin, seen, dot, reach } of receiver.positions) {
    if (origin === own.origin) continue;
    if (seen > positions.seen(origin)) state.receivedSince = Math.max(state.receivedSince, dot + 1);
    if (reach === isGoneMark) positions.raiseLast(origin, seen, dot);
    else positions.raise(origin, seen, dot);
  }
  if (!isPartial(state, receiver) && state.refill === undefined) return;
  state.refill = {
    positions: [
      ...(state.refill?.positions ?? []).filter((entry) => !covers(receiver.positions, [entry])),
      ...receiver.positions,
    ],
    // A later state has skipped the records that the earlier state counted as seen.
    taken: new Set(state.refill === undefined ? [receiver.from] : []),
    hasGained: true,
    surplus: 0,
    endMs: state.monotonicMs + refillMs,
  };
}

function finish(state: ReplicatorState, receiver: StateReceiver): void {
  if (receiver.isRefill) finishRefill(state, receiver);
  else adopt(state, receiver);
  state.receiver = undefined;
  state.emit({ type: 'sync-end', peer: receiver.from, records: receiver.records, ok: true });
  state.isStale = false;
  becomeReady(state);
  askAllPositions(state);
}

/** Ends an incomplete transfer. The records that have arrived stay. */
export function abortState(state: ReplicatorState): void {
  const { receiver } = state;
  if (receiver === undefined) return;
  state.receiver = undefined;
  state.emit({ type: 'sync-end', peer: receiver.from, records: receiver.records, ok: false });
}

export function tickStates(state: ReplicatorState): void {
  const { monotonicMs: nowMs } = state;
  if (state.receiver !== undefined && nowMs - state.receiver.heardAtMs > silenceMs) abortState(state);
  state.donors = state.donors.filter((donor) => nowMs - donor.heardAtMs <= silenceMs * 2);
  if (state.refill === undefined || state.receiver !== undefined) return;
  if (nowMs > state.refill.endMs) state.refill = undefined;
  advanceReadiness(state);
}

function receiverOf({ receiver }: ReplicatorState, from: string, id: number): StateReceiver | undefined {
  return receiver?.from === from && receiver.id === id ? receiver : undefined;
}
