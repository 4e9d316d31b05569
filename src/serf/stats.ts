import type { SwimCounters } from './core/context.ts';
import type { SerfCore } from './core/serf.ts';
import type { DriverCounters } from './driver.ts';

/** Counters and clocks. Counters only increase while the node runs. */
export interface SerfStats extends Readonly<SwimCounters>, Readonly<DriverCounters> {
  /** Number of members by status. `members` is the total. */
  readonly members: number;
  readonly alive: number;
  readonly leaving: number;
  readonly left: number;
  readonly failed: number;
  /** 0 is healthy. With the default profiles, 7 is the worst value. */
  readonly healthScore: number;
  /** The Lamport clocks for membership changes, user events and queries. */
  readonly memberTime: number;
  readonly eventTime: number;
  readonly queryTime: number;
  /** Lengths of the gossip queues. Claims are alive, suspect and dead messages. Intents announce joins and leaves. */
  readonly queuedClaims: number;
  readonly queuedIntents: number;
  readonly queuedEvents: number;
  readonly queuedQueries: number;
  /** Number of relayed responses. */
  readonly relays: number;
  readonly encrypted: boolean;
}

export function collectStats(core: SerfCore, counters: DriverCounters, encrypted: boolean): SerfStats {
  const { roster, clocks, queueLengths } = core;
  return {
    ...core.counters,
    ...counters,
    members: roster.size,
    alive: roster.count('alive'),
    leaving: roster.count('leaving'),
    left: roster.count('left'),
    failed: roster.count('failed'),
    healthScore: core.healthScore,
    memberTime: clocks.member,
    eventTime: clocks.event,
    queryTime: clocks.query,
    queuedClaims: queueLengths.claims,
    queuedIntents: queueLengths.intents,
    queuedEvents: queueLengths.events,
    queuedQueries: queueLengths.queries,
    relays: core.relays,
    encrypted,
  };
}
