import { equalBytes } from '#base';
import { transmitLimit } from './broadcasts.ts';
import { maxMetaBytes } from './config.ts';
import type { SwimContext } from './context.ts';
import { expectedConfirmations, minSuspicionMs, Suspicion } from './lifeguard.ts';
import { areVersionsValid, isUp, type NodeRecord, protocolMax, sameEndpoint } from './members.ts';
import { type Alive, type Claim, type Dead, type NodeRow, NodeState, type Suspect } from './message.ts';

/** The highest incarnation. It could not be refuted, so claims with it are ignored. */
const maxIncarnation = 0xffff_ffff;
const minChecksumVersion = 5;
const noBytes: Uint8Array = new Uint8Array(0);

/**
 * Processes claims, that is, alive, suspect and dead messages (SWIM §4.2), and announces this member's own state. An
 * incarnation is a version number of a member's state, and a claim about an incarnation older than the known one is
 * ignored. Only the member itself increases its incarnation, and thereby refutes false claims. Claims that change
 * something are gossiped to others.
 *
 * This class also declares a suspected member dead when its suspicion expires, and detects name conflicts.
 */
export class Claims {
  readonly #context: SwimContext;

  constructor(context: SwimContext) {
    this.#context = context;
  }

  /** Announces this member with a new incarnation. Also used to publish changed tags. */
  announceSelf(meta: Uint8Array, done?: () => void): void {
    const { self, table } = this.#context;
    if (table.get(self.name) === undefined) table.add(self);
    self.meta = meta;
    self.incarnation++;
    this.#setState(self, NodeState.alive);
    this.#broadcastSelf(done);
  }

  /** Announces that this member is leaving. `done` is called when the message has reached its retransmit limit. */
  announceLeave(done: () => void): Dead {
    const { self } = this.#context;
    this.#context.hasAnnouncedLeave = true;
    this.#setState(self, NodeState.left);
    const claim: Dead = { type: 'dead', incarnation: self.incarnation, node: self.name, from: self.name };
    this.#broadcast(claim, self.name, done);
    this.#context.delegate.onDead(self);
    return claim;
  }

  /**
   * Applies a claim that a member is alive, which may add the member, revive it, or change its tags or address. A claim
   * about this member is never applied. It is refuted if it is current but does not match the local record.
   */
  handleAlive(claim: Alive): void {
    const { table, self, hasAnnouncedLeave, timing } = this.#context;
    const isSelf = claim.node === self.name;
    if (isSelf && hasAnnouncedLeave) return;
    if (!areVersionsValid(claim.vsn) || claim.meta.length > maxMetaBytes || claim.node === '') {
      this.#context.counters.claimsRefused++;
      return;
    }
    let record = table.get(claim.node);
    let hasNewAddress = false;
    if (record === undefined) {
      if (table.size >= timing.maxMembers) {
        this.#context.counters.claimsRefused++;
        return;
      }
      record = newRecord(claim.node, this.#context.nowMs);
      record.addr = claim.addr;
      record.port = claim.port;
      table.add(record);
    } else if (!sameEndpoint(record, claim)) {
      // Serf reserves the name of a dead member for another 30 seconds. A server that restarts elsewhere cannot wait
      // that long.
      const isNameFree = !isUp(record);
      if (!isNameFree) {
        const takesOver = this.#resolveNameConflict(claim, record);
        if (!takesOver) return;
      }
      hasNewAddress = true;
    }
    if (isSelf) {
      if (claim.incarnation < record.incarnation) return;
      const matchesRecord = equalBytes(claim.meta, record.meta) && equalBytes(claim.vsn, record.vsn);
      if (claim.incarnation !== record.incarnation || !matchesRecord) this.#refute(claim.incarnation);
      return;
    }
    // A new address means a new process, whose incarnation is unrelated to the recorded one.
    if (hasNewAddress || claim.incarnation > record.incarnation) this.#applyAlive(claim, record, hasNewAddress);
  }

  /** Updates another member's record from an accepted claim, gossips the claim, and reports any change. */
  #applyAlive(claim: Alive, record: NodeRecord, hasNewAddress: boolean): void {
    const { delegate } = this.#context;
    this.#endSuspicion(record);
    this.#broadcast(claim, claim.node);
    const wasDown = !isUp(record);
    const hasChanged = !equalBytes(record.meta, claim.meta) || hasNewAddress;
    record.incarnation = claim.incarnation;
    record.meta = claim.meta;
    record.addr = claim.addr;
    record.port = claim.port;
    record.vsn = claim.vsn;
    record.pendingClaim = undefined;
    if (record.state !== NodeState.alive) this.#setState(record, NodeState.alive);
    if (wasDown) delegate.onAlive(record);
    else if (hasChanged) delegate.onUpdate(record);
  }

  /**
   * Handles a claim to a known name from another address. Returns true if the claimant takes over the record because it
   * started later. Reports a conflict if the start order is unknown.
   */
  #resolveNameConflict(claim: Alive, record: NodeRecord): boolean {
    const { self, delegate } = this.#context;
    const startOrder = delegate.compareStarts(claim, record);
    if (startOrder === 0) {
      if (record !== self) record.pendingClaim = { claim, heardMs: this.#context.nowMs };
      delegate.onConflict(record, claim);
    } else if (record === self) {
      if (startOrder > 0) delegate.onReplaced(claim);
      // The claimant is an earlier instance. Refute it, because other members may know only that instance.
      else if (claim.incarnation >= record.incarnation) this.#refute(claim.incarnation);
      return false;
    }
    return startOrder > 0;
  }

  /**
   * Returns the member that a claim is about, or undefined if the member is unknown or the claim is outdated. An
   * outdated claim about this member makes it resend its refutation.
   */
  #admitClaim(claim: Suspect | Dead): NodeRecord | undefined {
    const record = this.#context.table.get(claim.node);
    if (record === undefined || claim.incarnation >= record.incarnation) return record;
    this.#repeatRefutation(record);
    return undefined;
  }

  /** Starts a suspicion, or confirms an existing one. If this member is the suspect, it refutes the claim instead. */
  handleSuspect(claim: Suspect): void {
    const { table, self, timing } = this.#context;
    const record = this.#admitClaim(claim);
    if (record === undefined) return;
    if (record.suspicion !== undefined) {
      if (record.suspicion.confirm(claim.from)) {
        this.#scheduleSuspicionExpiry(record);
        this.#broadcast(claim, claim.node);
      }
      return;
    }
    if (record.state !== NodeState.alive) return;
    if (record === self) {
      this.#refute(claim.incarnation);
      return;
    }
    this.#broadcast(claim, claim.node);
    record.incarnation = claim.incarnation;
    this.#setState(record, NodeState.suspect);
    // Members that are gone cannot confirm the suspicion, so counting them would extend it to its maximum.
    const upCount = table.countUp();
    const minMs = minSuspicionMs(timing.suspicionMult, upCount, timing.probeIntervalMs);
    record.suspicion = new Suspicion(
      claim.from,
      this.#context.nowMs,
      expectedConfirmations(timing.suspicionMult, upCount),
      minMs,
      minMs * timing.suspicionMaxTimeoutMult,
    );
    this.#context.suspects.add(record);
    this.#context.counters.suspicionsRaised++;
    this.#scheduleSuspicionExpiry(record);
  }

  /**
   * Marks a member as dead, or as left if it sent the claim itself. If another address has recently claimed the same
   * name, that claim now takes effect.
   */
  handleDead(claim: Dead): void {
    const { self, hasAnnouncedLeave, delegate } = this.#context;
    const record = this.#admitClaim(claim);
    if (record === undefined) return;
    if (!isUp(record)) return;
    if (record === self) {
      if (!hasAnnouncedLeave) this.#refute(claim.incarnation);
      return;
    }
    this.#endSuspicion(record);
    this.#broadcast(claim, claim.node);
    record.incarnation = claim.incarnation;
    this.#setState(record, claim.from === claim.node ? NodeState.left : NodeState.dead);
    delegate.onDead(record);
    const { pendingClaim } = record;
    record.pendingClaim = undefined;
    const { nowMs, timing } = this.#context;
    if (pendingClaim && nowMs - pendingClaim.heardMs <= timing.gossipToTheDeadMs) this.handleAlive(pendingClaim.claim);
  }

  /**
   * Merges another member's table. A member listed as dead is only suspected, because it may since have refuted that.
   */
  mergeRows(rows: readonly NodeRow[]): void {
    const { self } = this.#context;
    for (const row of rows) {
      const { name: node, incarnation } = row;
      if (incarnation >= maxIncarnation) continue;
      if (row.state === NodeState.alive) {
        const { addr, port, meta, vsn } = row;
        this.handleAlive({ type: 'alive', node, incarnation, addr, port, meta, vsn });
      } else if (row.state === NodeState.left) this.handleDead({ type: 'dead', node, incarnation, from: node });
      else this.handleSuspect({ type: 'suspect', node, incarnation, from: self.name });
    }
  }

  /** Dispatches a received claim by its type. */
  handle(claim: Claim): void {
    if (claim.incarnation >= maxIncarnation) {
      this.#context.counters.claimsRefused++;
      return;
    }
    if (claim.type === 'alive') this.handleAlive(claim);
    else if (claim.type === 'suspect') this.handleSuspect(claim);
    else this.handleDead(claim);
  }

  /** Extends all suspicions by the length of a process pause, during which no refutation could be received. */
  postponeSuspicions(durationMs: number): void {
    for (const record of this.#context.suspects) {
      record.suspicion!.postpone(durationMs);
      this.#scheduleSuspicionExpiry(record);
    }
  }

  /**
   * A suspected member responded to a ping, so it is alive and its refutation was lost. It remains suspect, but the
   * suspicion does not expire. If the refutation still does not arrive, a push/pull fetches the member's incarnation.
   */
  onSuspectResponded(suspicion: Suspicion, record: NodeRecord): void {
    if (record.suspicion !== suspicion) return;
    const { nowMs, effects, counters, timing } = this.#context;
    counters.suspicionsHeld++;
    const isRefutationOverdue = suspicion.restart(nowMs, timing.probeIntervalMs);
    this.#scheduleSuspicionExpiry(record);
    if (isRefutationOverdue)
      effects.pushPull({ to: { addr: record.addr, port: record.port }, node: record.name, join: false });
  }

  /** Removes members that died or left more than `gossipToTheDeadMs` ago. */
  forgetDead(): void {
    const { table, nowMs, timing } = this.#context;
    table.removeWhere(
      (record) =>
        record !== this.#context.self && !isUp(record) && nowMs - record.stateChangeMs > timing.gossipToTheDeadMs,
    );
  }

  #scheduleSuspicionExpiry(record: NodeRecord): void {
    const { timers } = this.#context;
    const suspicion = record.suspicion!;
    timers.cancel(record.suspicionTimer);
    record.suspicionTimer = timers.at(suspicion.deadlineMs, () => {
      if (record.suspicion !== suspicion) return;
      this.#context.counters.suspicionsExpired++;
      this.handleDead({
        type: 'dead',
        node: record.name,
        incarnation: record.incarnation,
        from: this.#context.self.name,
      });
    });
  }

  #endSuspicion(record: NodeRecord): void {
    this.#context.suspects.delete(record);
    this.#context.timers.cancel(record.suspicionTimer);
    record.suspicionTimer = undefined;
    record.suspicion = undefined;
  }

  /**
   * Refutes a claim about this member with a higher incarnation. Also worsens its health score by 1, because others may
   * have missed its acks.
   */
  #refute(accusedIncarnation: number): void {
    const { self, awareness } = this.#context;
    self.incarnation = Math.max(self.incarnation, accusedIncarnation) + 1;
    awareness.apply(1);
    this.#context.counters.refutes++;
    this.#broadcastSelf();
  }

  /**
   * Resends this member's refutation when another member repeats an already refuted claim. That member missed the
   * refutation, and the others may have stopped retransmitting it.
   */
  #repeatRefutation(record: NodeRecord): void {
    const { self, hasAnnouncedLeave, queue } = this.#context;
    if (record !== self || hasAnnouncedLeave || self.state !== NodeState.alive) return;
    if (!queue.hasSubject(self.name)) this.#broadcastSelf();
  }

  #broadcastSelf(done?: () => void): void {
    const { self } = this.#context;
    const { addr, port, meta, vsn, incarnation } = self;
    this.#broadcast({ type: 'alive', node: self.name, incarnation, addr, port, meta, vsn }, self.name, done);
  }

  #broadcast(claim: Claim, subject: string, done?: () => void): void {
    const { queue, codec } = this.#context;
    queue.add(claim, codec.sizeOf(claim), subject, done);
  }

  #setState(record: NodeRecord, state: NodeState): void {
    record.state = state;
    record.stateChangeMs = this.#context.nowMs;
  }
}

/** Creates the record of a new member. It starts as dead, so that the first alive claim is reported as a join. */
export function newRecord(name: string, nowMs: number): NodeRecord {
  return {
    name,
    addr: noBytes,
    port: 0,
    meta: noBytes,
    vsn: noBytes,
    incarnation: 0,
    state: NodeState.dead,
    stateChangeMs: nowMs,
    suspicion: undefined,
    suspicionTimer: undefined,
    pendingClaim: undefined,
  };
}

/** Number of times that a claim is sent in this pool. */
export function claimTransmitLimit(context: SwimContext): number {
  return transmitLimit(context.timing.retransmitMult, context.table.size);
}

/** Whether packets to this member can have a checksum. */
export function supportsChecksum(record: NodeRecord | undefined): boolean {
  return record !== undefined && protocolMax(record) >= minChecksumVersion;
}
