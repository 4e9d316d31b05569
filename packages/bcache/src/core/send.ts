// What a node sends without being asked: its updates, and questions about missing ones. Example: once a second, a tells
// b how many updates it has seen of each node. b answers with its own numbers.

import { type Change, unwrapForwarded, wrapForwarded } from './change.js';
import { MessageType, type PositionEntry, Readiness, statusEntry } from './message.js';
import type { Position } from './positions.js';
import { isClearlyMore, mayNeed } from './refill.js';
import type { ReplicatorState } from './state.js';
import { StateReceiver } from './state-transfer.js';

/** Sends a record that this node has made and merged. Its dot is the latest stamp. */
export function publish(state: ReplicatorState, change: Change): void {
  state.positions.mark(state.own, state.own.seen + 1, change.dot);
  state.outbox.add(change);
  if (state.outbox.isFull) flush(state);
}

/** Sends a record of another node, unchanged, among this node's own updates. */
export function forward(state: ReplicatorState, change: Change): void {
  publish(state, wrapForwarded(unwrapForwarded(change), state.time.stamp()));
}

/** Sends all published updates as one message. */
export function flush(state: ReplicatorState): void {
  const { outbox, own } = state;
  const { count } = outbox;
  if (count === 0) return;
  const batch = outbox.take(own.origin, own.seen);
  state.stats.sent += count;
  state.log.add(batch);
  // Peers fetch the updates of a stale node after it has taken a full state.
  if (!state.isStale && state.peers.length > 0) state.sendBytes(undefined, batch.bytes);
}

/** Exchanges positions with a peer: sends those of this node, and requests those of the peer. */
export function askPositions(state: ReplicatorState, peer: string): void {
  sendPositions(state, peer, true, 0);
}

export function askAllPositions(state: ReplicatorState): void {
  for (const peer of state.peers) askPositions(state, peer);
}

/**
 * Call it before the result of a filler is published. `updatesBefore` is `state.updates` at the start of the filler. If
 * many updates have followed, peers may have dropped their tombstones, and need the positions of this node to accept the
 * result (`certainty.ts`). After updates for a sixteenth of the rows, one row in 100 million has dropped one of them.
 */
export function vouch(state: ReplicatorState, updatesBefore: number): void {
  const many = state.store.deletions.hashedTombstones.rows / 16;
  if (state.updates - Math.max(updatesBefore, state.vouchedAt) < many) return;
  state.vouchedAt = state.updates;
  for (const peer of state.peers) sendPositions(state, peer, false, 0, true);
}

/** `echoMs`: the sender's time in the message that this one answers; 0 for none. */
export function sendPositions(
  state: ReplicatorState,
  to: string,
  wantsAnswer: boolean,
  echoMs: number,
  vouches = false,
): void {
  // Adds the published updates to the log, because the positions already count them.
  flush(state);
  const { positions, log, time } = state;
  const entries: PositionEntry[] = [];
  // The first entry is that of this node, because `Positions` keeps the order of insertion.
  for (const { origin, seen, dot } of positions.all())
    entries.push({ origin, seen, dot, reach: log.reach(origin, seen) });
  // Before the first update, the dot shows that this node has issued stamps.
  const dot = state.own.seen === 0 ? time.last : state.own.dot;
  // A closing peer must stay for the refill.
  const readiness = mayNeed(state, to) ? Readiness.waiting : state.readiness;
  entries[0] = { ...entries[0]!, dot, readiness };
  const status = vouches ? { ...state.status, vouchesSince: state.receivedSince } : state.status;
  entries.push(...someLastPositions(state), statusEntry(status));
  state.send(to, { type: MessageType.positions, wantsAnswer, nowMs: time.nowMs, echoMs, entries });
}

/** Last positions in one message. */
const maxLast = 64;

/**
 * Origins that are gone. Their updates are in no log any more, so a node that missed some takes a full state. If there
 * are many, each message contains another part of them.
 */
function someLastPositions({ positions, random }: ReplicatorState): PositionEntry[] {
  const all = [...positions.last()].filter(([, { seen }]) => seen > 0);
  const start = all.length > maxLast ? random.below(all.length) : 0;
  return [...all.slice(start), ...all.slice(0, start)].slice(0, maxLast).map(([origin, { seen, dot }]) =>
    // `seen` is 0, and `reach` contains the number after the last one.
    ({ origin, seen: 0, dot, reach: seen + 1 }),
  );
}

/** How long an answer to a request for updates may take. */
const pullMs = 2_000;

/** Asks a peer for the first updates of an origin that this node is missing, unless it waits for an answer. */
export function pull(state: ReplicatorState, peer: string, position: Position): void {
  // A node that is not ready takes a full state first.
  if (!state.isReady || state.monotonicMs < position.pullUntilMs) return;
  position.pullUntilMs = state.monotonicMs + pullMs;
  const from = position.seen + 1;
  position.pulledTo = Math.max(from, position.early.size > 0 ? lowestOf(position.early.keys()) - 1 : position.latest);
  position.pulledBytes = 0;
  state.stats.pulls++;
  state.send(peer, { type: MessageType.pull, origin: position.origin, from, to: position.pulledTo });
}

/**
 * The lowest of the first 64 numbers. There may be a lower one, but then the next request fetches the missing updates.
 */
function lowestOf(numbers: Iterable<number>): number {
  let lowest = Infinity;
  let count = 0;
  for (const number of numbers) {
    lowest = Math.min(lowest, number);
    if (++count === 64) break;
  }
  return lowest;
}

/** Asks a peer for its full state, unless this node is already taking one. */
export function requestState(state: ReplicatorState, peer: string, isRefill = false): void {
  if (state.receiver !== undefined || (!isRefill && putsOff(state, peer))) return;
  const id = state.nextRequest++;
  state.receiver = new StateReceiver(id, peer, state.monotonicMs, isRefill);
  state.store.deletions.hashedTombstones.keepOverflow();
  state.stats.states++;
  state.emit({ type: 'sync-start', peer });
  state.send(peer, { type: MessageType.stateRequest, id, isStale: state.isStale });
}

/** How long a node looks for missing updates elsewhere before it takes the state of a smaller peer. */
const putOffMs = 5_000;

/** A full state removes the values that its sender has evicted, so that of a smaller peer is the last resort. */
function putsOff(state: ReplicatorState, peer: string): boolean {
  const status = state.peerReports.get(peer)?.status;
  const isSmaller = status?.isPartial === true && isClearlyMore(state.lastingKeys, status.keys);
  if (!isSmaller || !state.isReady || state.peers.length < 2) return false;
  if (state.monotonicMs - state.putOffAtMs > putOffMs * 12) {
    state.putOffAtMs = state.monotonicMs;
    askAllPositions(state);
  }
  return state.monotonicMs - state.putOffAtMs < putOffMs;
}
