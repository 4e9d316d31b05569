import { randomInt } from 'node:crypto';
import { type Clock, QueueMap } from '@dcache/base';
import type { DcacheError, SessionStamp } from '@dcache/protocol/commands';
import { slotCount, slotOf } from '@dcache/redis';
import { positionOf, positionsPerSequence } from '../group/step-stamp.js';
import type { EngineLink } from './engine-link.js';
import { keyInSlot } from './names.js';
import { claimScript } from './scripts.js';
import { textOf } from './wire/topology.js';

/** The last part of a session, in which its client is moved to a new session while its retries still work. */
const closingMs = 120_000;
/** How long a record outlives its session, because the clocks of the engine's servers can differ. */
const clockMarginMs = 30_000;
/** How long to keep the record of a session whose ID contains no end. */
const unknownEndMs = 300_000;
const maxClosingSessions = 100_000;

// A session ID is `firstId + end * randomIds + random number`. The end is counted in units, and wraps after 48 days.
const firstId = 2 ** 52;
const randomIds = 2 ** 34;
const endUnitMs = 16_000;
const endUnits = 2 ** 18;

/** The engine's record of a session, and one write's place in it. See `writeScript`. */
export interface SessionRecord {
  readonly key: Uint8Array;
  /** Orders the session's writes, including those within a batch. */
  readonly position: number;
  /** The client no longer waits for writes below this position. */
  readonly lowestPosition: number;
  /** When the session ends, on the engine's clock. */
  readonly endMs: number;
  readonly expiresAtMs: number;
}

type SessionLink = Pick<EngineLink, 'read' | 'runScript' | 'isCluster' | 'isAvailable'>;

/**
 * Manages the sessions that make a write apply only once, however late a copy of it arrives
 * (docs/design/protocols.md#sessions-in-an-engine).
 *
 * The engine keeps a record of each session until the session ends, and rejects all its writes afterwards. The end is
 * part of the session's ID, so that rejection needs no stored state.
 */
export class EngineSessions {
  readonly #link: SessionLink;
  readonly #clock: Clock;
  /** The first sequence number that this node has seen of each closing session. */
  readonly #closingSessions = new QueueMap<number, number>();
  /** How far the engine's clock was ahead of this node's clock when a session was last opened. */
  #clockOffsetMs = 0;

  constructor(link: SessionLink, clock: Clock) {
    this.#link = link;
    this.#clock = clock;
  }

  /** Returns the ID of a new session that accepts writes for at least `ttlMs`. */
  async open(ttlMs: number): Promise<number> {
    const link = this.#link;
    const [seconds] = (await link.read(undefined, ['TIME'])) as readonly Uint8Array[];
    const nowMs = 1_000 * Number(textOf(seconds));
    this.#clockOffsetMs = nowMs - this.#clock.wallMs();
    const end = Math.ceil((nowMs + ttlMs + closingMs) / endUnitMs);
    for (let attempt = 0; ; attempt++) {
      const session = firstId + (end % endUnits) * randomIds + randomInt(randomIds);
      const key = this.#recordKey(session, session % slotCount);
      // A lost shard must not prevent sessions for the other shards.
      if (!link.isAvailable(key) && attempt < slotCount) continue;
      // Nodes do not coordinate, and a duplicate ID would make one client's writes look like retries. The claim is sent
      // as a read, because it is safe to repeat and need not wait for replicas.
      const isClaimed = await link
        .runScript(claimScript, /* isRead */ true, [key], [String(end * endUnitMs + clockMarginMs)])
        .catch((error: DcacheError) => {
          // The client needs a session to delete keys from a full engine.
          if (error.code === 'full') return 1;
          throw error;
        });
      if (isClaimed) return session;
    }
  }

  /**
   * Whether to reject a write so that its client opens a new session. The client can do that only if no other copy of
   * the write exists. That is likely once it has received a reply from this node, which `lowestUnanswered` shows.
   */
  shouldRenew({ session, sequence, lowestUnanswered }: SessionStamp): boolean {
    if (session >= firstId && this.#endOf(session) - this.#engineNowMs() > closingMs) return false;
    const sessions = this.#closingSessions;
    const firstSequence = sessions.get(session);
    if (firstSequence !== undefined) return lowestUnanswered > firstSequence;
    if (sessions.size >= maxClosingSessions) sessions.delete(sessions.oldestKey()!);
    sessions.set(session, Math.floor(positionOf(sequence) / positionsPerSequence));
    return false;
  }

  /** Locates the record for a write to `key`. A cluster needs one in each slot, because a script cannot leave its slot. */
  recordOf({ session, sequence, lowestUnanswered }: SessionStamp, key: Uint8Array): SessionRecord {
    const endMs = this.#endOf(session);
    return {
      key: this.#recordKey(session, slotOf(key)),
      position: positionOf(sequence),
      lowestPosition: lowestUnanswered * positionsPerSequence,
      endMs,
      expiresAtMs: endMs + clockMarginMs,
    };
  }

  #recordKey(session: number, slot: number): Uint8Array {
    return keyInSlot(`once:${session}`, this.#link.isCluster ? slot : 0);
  }

  #endOf(session: number): number {
    const nowMs = this.#engineNowMs();
    // Nodes before 0.12.0 choose lower IDs, which are entirely random.
    if (session < firstId) return nowMs + unknownEndMs;
    const end = Math.floor((session - firstId) / randomIds);
    return (end + endUnits * Math.round((nowMs / endUnitMs - end) / endUnits)) * endUnitMs;
  }

  #engineNowMs(): number {
    return Math.round(this.#clock.wallMs() + this.#clockOffsetMs);
  }
}
