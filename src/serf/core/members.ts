import { equalBytes, type Random } from '#base';
import type { Suspicion } from './lifeguard.ts';
import { type Alive, type Endpoint, type NodeRow, NodeState } from './message.ts';
import type { Timer } from './timers.ts';

/** The local view of one pool member. The local member has a record too. */
export interface NodeRecord extends Endpoint {
  readonly name: string;
  addr: Uint8Array;
  port: number;
  /** Encoded tags. */
  meta: Uint8Array;
  /** Encoded protocol versions. See `readVersions`. */
  vsn: Uint8Array;
  /** The version of the member's state. Only the member itself increments it. Claims with a lower value are stale. */
  incarnation: number;
  state: NodeState;
  /** When `state` last changed. */
  stateChangeMs: number;
  /** Set if and only if `state` is suspect. */
  suspicion: Suspicion | undefined;
  /** Declares the member dead when the suspicion expires. */
  suspicionTimer: Timer | undefined;
  /** A rival claim to this name from another address. It takes effect if this member is declared dead soon. */
  pendingClaim: PendingClaim | undefined;
}

export interface PendingClaim {
  readonly claim: Alive;
  /** When the claim was received. */
  readonly heardMs: number;
}

/** The versions that a member announces: `protocol*` for the membership layer, `delegate*` for Serf. */
export interface Versions {
  readonly protocolMin: number;
  readonly protocolMax: number;
  readonly protocolCur: number;
  readonly delegateMin: number;
  readonly delegateMax: number;
  readonly delegateCur: number;
}

export function readVersions(vsn: Uint8Array): Versions {
  return {
    protocolMin: vsn[0] ?? 0,
    protocolMax: vsn[1] ?? 0,
    protocolCur: vsn[2] ?? 0,
    delegateMin: vsn[3] ?? 0,
    delegateMax: vsn[4] ?? 0,
    delegateCur: vsn[5] ?? 0,
  };
}

/** The highest membership protocol version that a member supports. 3 adds stream pings, 4 nacks, and 5 checksums. */
export function protocolMax(record: { readonly vsn: Uint8Array }): number {
  return record.vsn[1] ?? 0;
}

/** Whether all six versions are present, and `protocolMin` to `protocolMax` is a non-empty range above 0. */
export function areVersionsValid(vsn: Uint8Array): boolean {
  return vsn.length === 6 && vsn[0] !== 0 && vsn[1] !== 0 && vsn[0]! <= vsn[1]!;
}

export function sameEndpoint(a: Endpoint, b: Endpoint): boolean {
  return a.port === b.port && (a.addr === b.addr || equalBytes(a.addr, b.addr));
}

/**
 * All known members. Supports lookup by name, probing (round robin over a shuffled list, SWIM §4.3) and random
 * sampling.
 */
export class MemberTable {
  readonly #byName = new Map<string, NodeRecord>();
  readonly #probeOrder: NodeRecord[] = [];
  readonly #sampleOrder: NodeRecord[] = [];
  readonly #random: Random;
  #probeIndex = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  /** Number of members in any state, including this one. */
  get size(): number {
    return this.#byName.size;
  }

  get(name: string): NodeRecord | undefined {
    return this.#byName.get(name);
  }

  all(): IterableIterator<NodeRecord> {
    return this.#byName.values();
  }

  /**
   * Adds a record at a random position of the probe order, so that new members are not all probed in the same round.
   */
  add(record: NodeRecord): void {
    this.#byName.set(record.name, record);
    const index = this.#random.below(this.#probeOrder.length + 1);
    // Move the record at that position, if there is one, to the end.
    this.#probeOrder.push(this.#probeOrder[index] ?? record);
    this.#probeOrder[index] = record;
    this.#sampleOrder.push(record);
  }

  /**
   * Advances to the next eligible member and returns it, or undefined if there is none in a whole round. Calls
   * `onRoundEnd` at the end of each round.
   */
  nextToProbe(isEligible: (record: NodeRecord) => boolean, onRoundEnd: () => void): NodeRecord | undefined {
    for (let attempts = 0; attempts <= this.#probeOrder.length; attempts++) {
      if (this.#probeIndex >= this.#probeOrder.length) {
        this.#probeIndex = 0;
        onRoundEnd();
        shuffle(this.#probeOrder, this.#random);
      }
      const record = this.#probeOrder[this.#probeIndex++];
      if (record !== undefined && isEligible(record)) return record;
    }
    return undefined;
  }

  /** Removes the members for which `isGone` is true. */
  removeWhere(isGone: (record: NodeRecord) => boolean): void {
    let hasRemoved = false;
    for (const record of this.#byName.values()) {
      if (!isGone(record)) continue;
      this.#byName.delete(record.name);
      hasRemoved = true;
    }
    if (!hasRemoved) return;
    for (const list of [this.#probeOrder, this.#sampleOrder]) {
      const survivors = list.filter((record) => this.#byName.get(record.name) === record);
      list.length = 0;
      for (const record of survivors) list.push(record);
    }
  }

  /** A random set of up to `count` members for which `isEligible` is true. */
  sample(count: number, isEligible: (record: NodeRecord) => boolean): NodeRecord[] {
    const sample: NodeRecord[] = [];
    const order = this.#sampleOrder;
    // A partial Fisher-Yates shuffle. It has no bias, and finds every suitable member if necessary.
    for (let i = 0; i < order.length && sample.length < count; i++) {
      const j = i + this.#random.below(order.length - i);
      const record = order[j]!;
      order[j] = order[i]!;
      order[i] = record;
      if (isEligible(record)) sample.push(record);
    }
    return sample;
  }

  /** Counts the members that are alive or suspect. */
  countUp(): number {
    let upCount = 0;
    for (const record of this.#byName.values()) if (isUp(record)) upCount++;
    return upCount;
  }

  rows(): NodeRow[] {
    const rows: NodeRow[] = [];
    for (const { name, addr, port, incarnation, meta, state, vsn } of this.#byName.values())
      rows.push({ name, addr, port, incarnation, meta, state, vsn });
    return rows;
  }
}

/** Whether the member is alive or suspect. */
export function isUp(record: NodeRecord): boolean {
  return record.state === NodeState.alive || record.state === NodeState.suspect;
}

function shuffle(list: NodeRecord[], random: Random): void {
  for (let i = list.length - 1; i > 0; i--) {
    const j = random.below(i + 1);
    const swapped = list[i]!;
    list[i] = list[j]!;
    list[j] = swapped;
  }
}
