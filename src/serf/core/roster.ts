import { formatAddress } from './address.ts';
import type { Timing } from './config.ts';
import { type NodeRecord, readVersions, type Versions } from './members.ts';
import type { Endpoint, JoinIntent, LeaveIntent, Tags } from './message.ts';

/**
 * `leaving`: has announced that it is leaving, but still responds. `left`: has left gracefully. `failed`: was declared
 * dead.
 */
export type MemberStatus = 'alive' | 'leaving' | 'left' | 'failed';

/** A member as the application sees it. Each change creates a new object. */
export interface Member extends Versions {
  readonly name: string;
  /** IP address. */
  readonly address: string;
  readonly port: number;
  readonly tags: Tags;
  readonly status: MemberStatus;
}

/** A member joined, changed, left or failed. */
export interface MemberEvent {
  readonly type: 'member-join' | 'member-leave' | 'member-failed' | 'member-update' | 'member-reap';
  readonly member: Member;
}

interface Row {
  member: Member;
  endpoint: Endpoint;
  /** Lamport time of the newest intent for this member. */
  statusLTime: number;
  /** When the member left or failed, or 0 if it has not. */
  goneAtMs: number;
}

interface Intent {
  readonly kind: 'join' | 'leave';
  readonly lTime: number;
  readonly receivedAtMs: number;
}

/** Maximum number of intents about unknown members. */
const maxBufferedIntents = 8192;

/**
 * The members as the upper layer (Serf) sees them. The lower layer (SWIM) reports which members are up, and intents
 * indicate which ones want to leave. Together they distinguish a leave from a failure. An intent counts only if its
 * Lamport time is newer than that of the previous intent, so reordered and duplicated intents are harmless.
 */
export class Roster {
  readonly #rows = new Map<string, Row>();
  readonly #bufferedIntents = new Map<string, Intent>();
  readonly #timing: Timing;
  readonly #emit: (event: MemberEvent) => void;

  constructor(timing: Timing, emit: (event: MemberEvent) => void) {
    this.#timing = timing;
    this.#emit = emit;
  }

  /** Number of members in any status: the n in the formulas of the upper layer. */
  get size(): number {
    return this.#rows.size;
  }

  get(name: string): Member | undefined {
    return this.#rows.get(name)?.member;
  }

  endpoint(name: string): Endpoint | undefined {
    return this.#rows.get(name)?.endpoint;
  }

  members(): Member[] {
    return Array.from(this.#rows.values(), (row) => row.member);
  }

  count(status: MemberStatus): number {
    let count = 0;
    for (const row of this.#rows.values()) if (row.member.status === status) count++;
    return count;
  }

  withStatus(status: MemberStatus): Member[] {
    return this.members().filter((member) => member.status === status);
  }

  /**
   * Returns each member's Lamport time for a push/pull. The receiver uses each of them as the time of a join. Leaving
   * members are left out: their time is that of the leave intent, which the receiver would then ignore.
   */
  statusLTimes(): Map<string, number> {
    const rows = Array.from(this.#rows).filter(([, { member }]) => member.status !== 'leaving');
    return new Map(rows.map(([name, row]) => [name, row.statusLTime]));
  }

  /** Adds or revives a member that SWIM reports as alive. Applies any intent that arrived before it was known. */
  alive(record: NodeRecord, tags: Tags, nowMs: number): void {
    const row = this.#rows.get(record.name);
    let status: MemberStatus = 'alive';
    let statusLTime = row?.statusLTime ?? 0;
    if (row === undefined) {
      const intent = this.#takeRecentIntent(record.name, nowMs);
      if (intent !== undefined) {
        statusLTime = intent.lTime;
        if (intent.kind === 'leave') status = 'leaving';
      }
      // SWIM limits the live members to `maxMembers`. Allow as many again for departed members.
      if (this.#rows.size >= 2 * this.#timing.maxMembers) this.#evictDeparted();
    }
    const member = makeMember(record, tags, status);
    this.#rows.set(record.name, { member, endpoint: endpointOf(record), statusLTime, goneAtMs: 0 });
    this.#emit({ type: 'member-join', member });
  }

  update(record: NodeRecord, tags: Tags): void {
    const row = this.#rows.get(record.name);
    if (row === undefined) return;
    row.member = makeMember(record, tags, row.member.status);
    row.endpoint = endpointOf(record);
    this.#emit({ type: 'member-update', member: row.member });
  }

  /** Called when the lower layer declares a member dead, or the member announces its own departure. */
  gone(name: string, nowMs: number): void {
    const row = this.#rows.get(name);
    if (row === undefined) return;
    if (row.member.status === 'leaving') this.#markLeft(row, nowMs);
    else if (row.member.status === 'alive') {
      row.member = { ...row.member, status: 'failed' };
      row.goneAtMs = nowMs;
      this.#emit({ type: 'member-failed', member: row.member });
    }
  }

  /** Applies a join intent. Returns whether it was new and must be rebroadcast. */
  join(intent: JoinIntent, nowMs: number): boolean {
    const row = this.#rows.get(intent.node);
    if (row === undefined)
      return this.#bufferIntent(intent.node, { kind: 'join', lTime: intent.lTime, receivedAtMs: nowMs });
    if (intent.lTime <= row.statusLTime) return false;
    row.statusLTime = intent.lTime;
    if (row.member.status === 'leaving') row.member = { ...row.member, status: 'alive' };
    return true;
  }

  /**
   * Applies a leave intent and returns whether it was new. The caller must refute a false intent about the local
   * member, and act on the intent's `prune` flag.
   */
  leave(intent: LeaveIntent, nowMs: number): boolean {
    const row = this.#rows.get(intent.node);
    if (row === undefined)
      return this.#bufferIntent(intent.node, { kind: 'leave', lTime: intent.lTime, receivedAtMs: nowMs });
    if (intent.lTime <= row.statusLTime) return false;
    row.statusLTime = intent.lTime;
    if (row.member.status === 'alive') row.member = { ...row.member, status: 'leaving' };
    else if (row.member.status === 'failed') this.#markLeft(row, nowMs);
    return true;
  }

  /** Lamport time of the newest intent for the member. */
  statusLTime(name: string): number {
    return this.#rows.get(name)?.statusLTime ?? 0;
  }

  /** Removes a member completely. */
  erase(name: string): void {
    const row = this.#rows.get(name);
    if (row === undefined) return;
    this.#rows.delete(name);
    this.#emit({ type: 'member-reap', member: row.member });
  }

  /** Removes members that left or failed long ago, and expired intents about unknown members. */
  reap(nowMs: number): void {
    const { reconnectTimeoutMs, tombstoneTimeoutMs, recentIntentTimeoutMs } = this.#timing;
    for (const [name, { member, goneAtMs }] of this.#rows) {
      const goneForMs = nowMs - goneAtMs;
      if (member.status === 'failed' && goneForMs > reconnectTimeoutMs) this.erase(name);
      else if (member.status === 'left' && goneForMs > tombstoneTimeoutMs) this.erase(name);
    }
    for (const [name, intent] of this.#bufferedIntents)
      if (nowMs - intent.receivedAtMs > recentIntentTimeoutMs) this.#bufferedIntents.delete(name);
  }

  /** Removes the oldest quarter of the departed members, because new names can arrive faster than old ones expire. */
  #evictDeparted(): void {
    const departedRows = Array.from(this.#rows).filter(
      ([, { member }]) => member.status === 'failed' || member.status === 'left',
    );
    departedRows.sort(([, a], [, b]) => a.goneAtMs - b.goneAtMs);
    for (const [name] of departedRows.slice(0, Math.ceil(departedRows.length / 4))) this.erase(name);
  }

  #markLeft(row: Row, nowMs: number): void {
    row.member = { ...row.member, status: 'left' };
    row.goneAtMs = nowMs;
    this.#emit({ type: 'member-leave', member: row.member });
  }

  /** Stores an intent for a member that is not known yet. Returns false if it is stale or the buffer is full. */
  #bufferIntent(name: string, intent: Intent): boolean {
    const previousIntent = this.#bufferedIntents.get(name);
    if (previousIntent === undefined && this.#bufferedIntents.size >= maxBufferedIntents) return false;
    if (previousIntent !== undefined && intent.lTime <= previousIntent.lTime) return false;
    this.#bufferedIntents.set(name, intent);
    return true;
  }

  #takeRecentIntent(name: string, nowMs: number): Intent | undefined {
    const intent = this.#bufferedIntents.get(name);
    this.#bufferedIntents.delete(name);
    const isRecent = intent !== undefined && nowMs - intent.receivedAtMs <= this.#timing.recentIntentTimeoutMs;
    return isRecent ? intent : undefined;
  }
}

function makeMember(record: NodeRecord, tags: Tags, status: MemberStatus): Member {
  const { name, port } = record;
  return { name, address: formatAddress(record.addr), port, tags, status, ...readVersions(record.vsn) };
}

function endpointOf(record: NodeRecord): Endpoint {
  return { addr: record.addr, port: record.port };
}
