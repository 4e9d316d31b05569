import {
  hasApplied,
  hasReceived,
  type KnownUpdates,
  knownUpdates,
  reportedUpdates,
} from '../core/replication/confirmation.ts';
import { inNextTurn } from '../time/turn.ts';
import { type ChangeNotifier, withTimeout } from '../time/wait.ts';
import { transportClock } from '../time/waking-clock.ts';
import type { Host } from './host.ts';

/** The node state that `Confirmations` reads. */
export interface ConfirmationSource extends Host {
  /** Notified after each message, and when the cache closes. */
  readonly changes: ChangeNotifier;
}

/** The `flush` calls of one turn of the event loop. */
interface Round {
  readonly result: PromiseWithResolvers<boolean>;
  /** Number of calls that have not timed out. */
  callers: number;
  readonly peers: readonly string[];
  /** The updates that the peers must apply. */
  updates: KnownUpdates;
  /** Whether `updates` includes what the peers have issued in response, such as the withdrawals of their fills. */
  includesResponses: boolean;
}

/** A peer that has not confirmed the changes is asked again after this time, which then doubles up to the maximum. */
const firstRepeatMs = 10;
const maxRepeatMs = 200;

/**
 * Asks the peers for their positions until they cover the updates that this node knows, and then until they cover what
 * the peers had at that point. Nodes exchange positions in any case, so this works with peers of every release. All
 * running rounds share the requests and replies.
 */
export class Confirmations {
  readonly #source: ConfirmationSource;
  readonly #rounds = new Set<Round>();
  /** The round that begins in the next turn. */
  #nextRound: Round | undefined;
  #isWatching = false;
  #cancelRepeat = (): void => {};

  constructor(source: ConfirmationSource) {
    this.#source = source;
  }

  /** Sends the pending changes, and returns whether all peers have applied them within `timeoutMs`. */
  async confirm(timeoutMs: number): Promise<boolean> {
    const { network, options } = this.#source;
    if (network.isCutOff) return false;
    if (network.peers.length === 0) return true;
    this.#nextRound ??= this.#scheduleRound();
    const round = this.#nextRound;
    round.callers++;
    const isConfirmed = await withTimeout(transportClock(options.clock), timeoutMs, round.result.promise);
    if (--round.callers === 0) this.#end(round, false);
    return isConfirmed === true;
  }

  #scheduleRound(): Round {
    const source = this.#source;
    const result = Promise.withResolvers<boolean>();
    const round = { result, callers: 0, peers: source.network.peers, updates: new Map(), includesResponses: false };
    inNextTurn(() => {
      this.#nextRound = undefined;
      if (source.isClosed || round.callers === 0) this.#end(round, false);
      else this.#begin(round);
    });
    return round;
  }

  #begin(round: Round): void {
    this.#source.flush();
    round.updates = knownUpdates(this.#source.replica.replicator);
    this.#rounds.add(round);
    if (!this.#isWatching) void this.#watch();
    this.#ask(firstRepeatMs);
  }

  /** Advances the rounds after each message, until none is left. */
  async #watch(): Promise<void> {
    const source = this.#source;
    this.#isWatching = true;
    while (this.#rounds.size > 0) {
      await source.changes.next();
      let mustAsk = false;
      for (const round of this.#rounds)
        if (source.isClosed) this.#end(round, false);
        else if (this.#advance(round)) mustAsk = true;
      if (mustAsk) this.#ask(firstRepeatMs);
    }
    this.#isWatching = false;
  }

  /** Ends a round if it is confirmed. Returns whether it has just begun to wait for further updates instead. */
  #advance(round: Round): boolean {
    const { replicator } = this.#source.replica;
    const isApplied = (): boolean => round.peers.every((peer) => this.#hasConfirmed(peer, round));
    if (!isApplied()) return false;
    const isFirstStage = !round.includesResponses;
    if (isFirstStage) round.updates = reportedUpdates(replicator);
    round.includesResponses = true;
    if (!isApplied() || !hasReceived(replicator, round.updates)) return isFirstStage;
    this.#end(round, true);
    return false;
  }

  #hasConfirmed(peer: string, { updates }: Round): boolean {
    const { replica, network } = this.#source;
    // A peer that has shut down serves no more reads. A failed one may only be unreachable.
    return hasApplied(replica.replicator, peer, updates) || network.hasLeft(peer);
  }

  #ask(repeatMs: number): void {
    const source = this.#source;
    this.#cancelRepeat();
    const repeat = (): void => this.#ask(Math.min(2 * repeatMs, maxRepeatMs));
    this.#cancelRepeat = transportClock(source.options.clock).after(repeatMs, repeat);
    const unconfirmedPeers = new Set<string>();
    for (const round of this.#rounds)
      for (const peer of round.peers)
        if (!unconfirmedPeers.has(peer) && !this.#hasConfirmed(peer, round)) unconfirmedPeers.add(peer);
    source.run(() => {
      for (const peer of unconfirmedPeers) source.replica.replicator.connected(peer);
    });
  }

  #end(round: Round, isConfirmed: boolean): void {
    round.result.resolve(isConfirmed);
    this.#rounds.delete(round);
    if (this.#rounds.size === 0) this.#cancelRepeat();
  }
}
