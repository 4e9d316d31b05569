// A new or long-disconnected node copies all records from a peer in chunks, while it keeps serving requests. `send.ts`
// requests the state, and `state-transfer.ts` defines its format.
//
// Example: b joins and requests a's state. If b receives a newer value from c during the transfer, it keeps that value.
//
// A state begins with its sender's positions. An origin is one run of a node, and its position says how many of its
// updates a node has seen (`seen`) and the dot of the last one. A dot is the cluster time at which an origin issued a
// record, so a position covers all of that origin's records up to its dot.
//
// The state is partial if the sender has evicted values. The receiver then fetches the missing keys from other peers in
// extra transfers, called top-ups (`top-up.ts`). In the code, the sender of a state is called its donor.
//
// A voucher is the sender's guarantee that its records from a certain time on are current. It lets the receiver accept
// those records even if it has forgotten the deletions from that period (`voucher.ts`).

import { type Change, ChangeKind } from '../record/change.ts';
import { canMergeAgain, orderEvictionByAge, slotsOf, slotsWrittenSince } from '../store/contents.ts';
import type { ReplicatorContext } from './context.ts';
import { MessageType, type PositionEntry, StateReach, statusEntry, statusOf } from './message.ts';
import { coversPositions } from './positions.ts';
import { advanceReadiness, becomeReady } from './readiness.ts';
import { receiveRecord } from './receive-updates.ts';
import { addRefetch, completeRefetch, expireRefetches, nextRefetchPeer } from './refetch.ts';
import { flush, requestAllPositions, requestPositions, sendPositions } from './send.ts';
import { idleTimeoutMs, StateDonor, type StatePart, type StateReceiver } from './state-transfer.ts';
import { isClearlyMore, minSurplus, topUpMs } from './top-up.ts';
import { computeSharedDot, createVoucher } from './voucher.ts';

/** Maximum number of concurrent outgoing transfers. */
const maxDonors = 4;
/** An outgoing transfer is dropped if its receiver is silent for this long. */
const donorIdleTimeoutMs = 2 * idleTimeoutMs;

/**
 * Handles a peer's request for the full state, or for the values of `spaces`. A node is stale if it was disconnected for
 * a long time.
 */
export function receiveStateRequest(
  context: ReplicatorContext,
  from: string,
  id: number,
  isPeerStale: boolean,
  spaces?: readonly string[],
): void {
  // Ignore duplicate requests. The chunks of a second transfer would be mixed up with the first.
  if (context.requests.get(from) === id) return;
  context.requests.set(from, id);
  context.donors = context.donors.filter((donor) => donor.to !== from);
  // A stale node serves only stale peers: if all nodes are stale, none has a better state.
  const canServeState = !context.isStale || isPeerStale;
  if (context.donors.length >= maxDonors || !canServeState) {
    context.send(from, { type: MessageType.stateBusy, id });
    return;
  }
  flush(context);
  // `reach` marks each origin as live or departed.
  const entries: PositionEntry[] = [];
  for (const { origin, seen, dot } of context.positions.all())
    entries.push({ origin, seen, dot, reach: StateReach.live });
  const departedPositions = context.positions.last();
  for (const [origin, { seen, dot }] of departedPositions)
    entries.push({ origin, seen, dot, reach: StateReach.departed });
  // `vouchesSince` is the time from which this node vouches for its records. The peer builds its voucher from it.
  entries.push(statusEntry({ ...context.status, vouchesSince: context.receivedSince }));
  context.donors.push(new StateDonor(id, from, context.store, context.monotonicMs, spaces));
  context.send(from, { type: MessageType.stateBegin, id, entries });
}

/** Sends the next chunk of each outgoing state transfer. */
export function sendChunks(context: ReplicatorContext): void {
  for (const donor of context.donors.filter(({ canSend }) => canSend)) {
    const { id, to } = donor;
    const body = donor.chunk();
    if (body !== undefined) context.send(to, { type: MessageType.stateChunk, id, index: donor.index++, body });
    else {
      // Resend the status, because the first eviction may have happened during the transfer.
      if (context.store.hasDropped) sendPositions(context, to);
      context.send(to, { type: MessageType.stateEnd, id, index: donor.index });
      context.donors.splice(context.donors.indexOf(donor), 1);
    }
  }
}

/**
 * Requests one more chunk per event loop turn. With an immediate request, the next chunk would arrive while the node is
 * still reading the socket, and dozens of chunks would block the application.
 */
export function requestChunk(context: ReplicatorContext): void {
  const { receiver } = context;
  if (receiver === undefined || receiver.unconfirmed === 0) return;
  receiver.unconfirmed--;
  context.send(receiver.from, { type: MessageType.stateMore, id: receiver.id });
}

/** Handles a receiver's request for another chunk. */
export function receiveStateMore(context: ReplicatorContext, from: string, id: number): void {
  context.donors.find((donor) => donor.to === from && donor.id === id)?.more(context.monotonicMs);
}

/** Aborts a transfer that the peer cannot serve now. The next exchange of positions triggers a new request. */
export function receiveStateBusy(context: ReplicatorContext, from: string, id: number): void {
  if (receiverOf(context, from, id) !== undefined) abortStateTransfer(context);
}

/** Handles the start, a chunk or the end of the incoming state. Parts are processed in the order of their `index`. */
export function receiveStatePart(context: ReplicatorContext, from: string, index: number, message: StatePart): void {
  const receiver = receiverOf(context, from, message.id);
  if (receiver === undefined) return;
  receiver.heardAtMs = context.monotonicMs;
  // `due` buffers the part, and yields the parts that are now next in order.
  for (const part of receiver.due(index, message)) {
    if (part.type === MessageType.stateBegin) beginTransfer(context, receiver, part.entries);
    else if (part.type === MessageType.stateChunk) mergeChunk(context, receiver, part);
    else finishTransfer(context, receiver);
  }
}

function beginTransfer(context: ReplicatorContext, receiver: StateReceiver, entries: readonly PositionEntry[]): void {
  // A refetch repeats the transfer by which this node joined, so it accepts the same values: also those that the sender
  // has copied from a state itself, and does not vouch for.
  const minStamp = receiver.refetch === undefined ? undefined : 0;
  receiver.begin(context.store, entries, createVoucher(context, entries, { minStamp }));
}

type StateChunk = Extract<StatePart, { readonly type: typeof MessageType.stateChunk }>;

/**
 * Merges a chunk's records and hashed tombstones, which are the versions of keys that the sender no longer holds. A
 * top-up merges only values that fit, because it must not remove anything.
 */
function mergeChunk(context: ReplicatorContext, receiver: StateReceiver, { body }: StateChunk): void {
  const { store, time } = context;
  const restoresValues = canRestoreValues(context, receiver);
  receiver.read(
    body,
    (change) => {
      const shouldMerge = receiver.isTopUp
        ? restoresValues && change.kind === ChangeKind.set && store.admitWithoutEviction(change)
        : shouldMergeRecord(context, change);
      if (!shouldMerge) return;
      const sizeBefore = store.entries.size;
      receiveRecord(context, change, receiver.voucher);
      // The record may be ahead of its origin's position, because it did not arrive as a numbered update.
      context.positions.noteAhead(change.origin, change.dot);
      // Count only the keys that the partial state omitted. Unseen records would have arrived as updates anyway.
      if (receiver.isTopUp && context.positions.hasSeen(change.origin, change.dot))
        receiver.keysGained += store.entries.size - sizeBefore;
    },
    (tombstone) => {
      if (receiver.isTopUp) return;
      const stamp = tombstone[1];
      time.observe(stamp);
      store.deletions.hashedTombstones.inherit(tombstone);
    },
  );
  // `requestChunk` requests one more chunk for each chunk that is counted here.
  receiver.unconfirmed++;
}

/**
 * Whether to merge a record from a full state. If this node has seen the record but has no trace of it, the record was
 * overwritten, deleted or evicted here, and must not be restored.
 */
function shouldMergeRecord({ positions, store }: ReplicatorContext, change: Change): boolean {
  return !positions.hasSeen(change.origin, change.dot) || canMergeAgain(store, change);
}

/**
 * Whether this transfer is a top-up whose sender is up to date enough to supply values that a partial state omitted.
 */
function canRestoreValues({ topUp }: ReplicatorContext, receiver: StateReceiver): boolean {
  const requiredPositions = (receiver.refetch ?? topUp)?.positions;
  return receiver.isTopUp && requiredPositions !== undefined && coversPositions(receiver.positions, requiredPositions);
}

/** Whether the sender's state may be missing values. */
function isPartial({ peerReports }: ReplicatorContext, receiver: StateReceiver): boolean {
  if (peerReports.get(receiver.from)?.status?.isPartial === true) return true;
  return statusOf(receiver.positions)?.isPartial === true;
}

/** Ends a top-up transfer, and records whether it added keys. */
function finishTopUp(context: ReplicatorContext, receiver: StateReceiver): void {
  const topUp = context.topUp!;
  // `taken` lists the peers whose records are fully merged. They are not asked again.
  topUp.taken.add(receiver.from);
  const { size } = context.store.entries;
  topUp.hasGained = isClearlyMore(size, size - receiver.keysGained);
  // `topUp.surplus` is the tolerated surplus: how many more keys a peer may report without triggering a top-up.
  if (!topUp.hasGained) topUp.surplus = nextToleratedSurplus(topUp.surplus, receiver);
  // A complete and up-to-date state has supplied every missing key.
  if (canRestoreValues(context, receiver) && !isPartial(context, receiver)) context.topUp = undefined;
}

/**
 * Returns how many more keys than this node a peer may report without triggering another top-up. A useless top-up shows
 * that peers count keys that this node cannot store, so the threshold must rise or the transfers would repeat.
 */
function nextToleratedSurplus(toleratedSurplus: number, receiver: StateReceiver): number {
  // How many more keys than this node the sender had when the transfer began.
  const senderSurplus = receiver.surplus;
  // Back off exponentially, and leave a wide margin above the difference that has just proved useless.
  const doubledSurplus = 2 * Math.max(toleratedSurplus, senderSurplus);
  return Math.max(minSurplus, doubledSurplus);
}

/** Adopts the sender's positions, now that this node has everything that the sender had when the transfer started. */
function adoptPositions(context: ReplicatorContext, receiver: StateReceiver): void {
  const { positions, own } = context;
  for (const { origin, seen, dot, reach } of receiver.positions) {
    if (origin === own.origin) continue;
    // This node skips the updates up to `dot` without having received them individually.
    if (seen > positions.seen(origin)) context.receivedSince = Math.max(context.receivedSince, dot + 1);
    // `raiseLast` advances the final position of a departed origin, and `raise` the position of a live origin.
    if (reach === StateReach.departed) positions.raiseLast(origin, seen, dot);
    else positions.raise(origin, seen, dot);
  }
}

/** Starts or restarts the search for keys that a partial state omitted. */
function startTopUp(context: ReplicatorContext, receiver: StateReceiver): void {
  context.hasPartialState = true;
  const previousTopUp = context.topUp;
  const earlierPositions = previousTopUp?.positions ?? [];
  const uncoveredPositions = earlierPositions.filter((entry) => !coversPositions(receiver.positions, [entry]));
  // The sender of the first state has nothing more to offer. The sender of a later state may: the missing records
  // already counted as seen during its transfer, so `shouldMergeRecord` skipped them.
  const fullyMergedPeers = new Set(previousTopUp === undefined ? [receiver.from] : []);
  context.topUp = {
    positions: [...uncoveredPositions, ...receiver.positions],
    taken: fullyMergedPeers,
    // Start as if a top-up had just added keys, so that the first ready peer is tried even if it reports no more keys
    // than this node has. Its keys may be different ones.
    hasGained: true,
    surplus: 0,
    endMs: context.monotonicMs + topUpMs,
  };
}

/** A state arrives oldest first, so only the updates that came before or during it are out of order. */
function orderFirstState({ store, receivedSince }: ReplicatorContext, receiver: StateReceiver): void {
  const since = Math.min(receivedSince, receiver.oldestOwnStamp);
  orderEvictionByAge(store, slotsWrittenSince(store, since));
}

/** Completes the incoming transfer after its last chunk, and marks this node as ready and no longer stale. */
function finishTransfer(context: ReplicatorContext, receiver: StateReceiver): void {
  if (receiver.refetch !== undefined) {
    if (!canRestoreValues(context, receiver)) addRefetch(context, receiver.from, receiver.refetch);
    else completeRefetch(context, receiver, isPartial(context, receiver));
    // The fetched values are older than those that this node had kept.
    const { spaces } = receiver.refetch;
    if (receiver.keysGained > 0) orderEvictionByAge(context.store, spaces && slotsOf(context.store, spaces));
  } else if (receiver.isTopUp) finishTopUp(context, receiver);
  else {
    // Remove the values that the sender has seen but no longer has. The shared dot is the time up to which the sender
    // had seen every update that this node has. Compute it before `adoptPositions` changes the positions.
    receiver.end(context.store, computeSharedDot(context, receiver.positions));
    adoptPositions(context, receiver);
    if (!context.isReady) orderFirstState(context, receiver);
    if (isPartial(context, receiver) || context.topUp !== undefined) startTopUp(context, receiver);
  }
  context.receiver = undefined;
  context.emit({ type: 'sync-end', peer: receiver.from, records: receiver.records, ok: true });
  context.isStale = false;
  becomeReady(context);
  const nextPeer = receiver.refetch && nextRefetchPeer(context, receiver.from);
  if (nextPeer === undefined) requestAllPositions(context);
  else requestPositions(context, nextPeer);
}

/** Aborts an incomplete transfer. Records that have already been merged are kept. */
export function abortStateTransfer(context: ReplicatorContext): void {
  const { receiver } = context;
  if (receiver === undefined) return;
  context.receiver = undefined;
  if (receiver.refetch !== undefined) addRefetch(context, receiver.from, receiver.refetch);
  context.emit({ type: 'sync-end', peer: receiver.from, records: receiver.records, ok: false });
}

/** Times out idle transfers, and ends the search for missing keys at its deadline. */
export function tickStateTransfers(context: ReplicatorContext): void {
  const { monotonicMs: nowMs } = context;
  if (context.receiver !== undefined && nowMs - context.receiver.heardAtMs > idleTimeoutMs) abortStateTransfer(context);
  context.donors = context.donors.filter((donor) => nowMs - donor.heardAtMs <= donorIdleTimeoutMs);
  if (!context.isReady || context.receiver !== undefined) return;
  if (context.topUp !== undefined && nowMs > context.topUp.endMs) context.topUp = undefined;
  expireRefetches(context);
  advanceReadiness(context);
}

function receiverOf({ receiver }: ReplicatorContext, from: string, id: number): StateReceiver | undefined {
  return receiver?.from === from && receiver.id === id ? receiver : undefined;
}
