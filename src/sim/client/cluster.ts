import { fromUtf8, utf8 } from '#base';
import { DcacheError, type Found, type Reply, ReplyType, type SessionStamp } from '#protocol';
import { SessionTable } from '#state';
import type { Scheduler } from '../scheduler.ts';
import { Gate } from './gate.ts';

/**
 * - `frozen`: the process does not run
 * - `cut off`: it replies, but has no leader
 * - `hung disk`: it forwards writes, but cannot serve reads
 */
export type NodeFault = 'frozen' | 'cut off' | 'hung disk';

export interface Node {
  readonly port: number;
  readonly process: Gate;
  fault: NodeFault | undefined;
  /** The leader that this node knew when its fault began. */
  staleLeader: Node | undefined;
  /** The one-way delay from the application. */
  delayMs: number;
  /** The time that each request occupies the node. Requests queue for it. */
  workMs: { readonly read: number; readonly write: number };
  /** When the node will have finished the queued work. */
  freeAtMs: number;
  /** The number of the application's reads and writes that have reached this node. */
  callCount: number;
}

/** A model of a cluster: one copy of the data with the real session table, and nodes that may be unable to reach it. */
export class ModelCluster {
  readonly nodes: readonly Node[];
  /** Undefined during an election. */
  leader: Node | undefined;
  /** The time that a majority needs to store a write. */
  commitMs = 2;
  /** Whether the nodes reject probes, as 0.11.0 does. */
  rejectsProbes = false;
  probeCount = 0;
  /** The number of writes and batches that the cluster has evaluated more than once. */
  repeatCount = 0;
  readonly #scheduler: Scheduler;
  readonly #sessions = new SessionTable();
  readonly #values = new Map<string, Uint8Array>();
  /** The results of the writes, indexed by the revision that the session table stores. */
  readonly #results: unknown[] = [undefined];
  readonly #waiters: (() => void)[] = [];

  constructor(scheduler: Scheduler, size: number) {
    this.#scheduler = scheduler;
    this.nodes = Array.from({ length: size }, (_, at) => ({
      port: at + 1,
      process: new Gate(),
      fault: undefined,
      staleLeader: undefined,
      delayMs: scheduler.between(0.1, 3),
      workMs: { read: 0, write: 0 },
      freeAtMs: 0,
      callCount: 0,
    }));
    this.leader = scheduler.pick(this.nodes);
  }

  get callCount(): number {
    return this.nodes.reduce((sum, { callCount }) => sum + callCount, 0);
  }

  /** If `node` is the leader, the others elect a new one. */
  break(node: Node, fault: NodeFault): void {
    node.fault = fault;
    node.staleLeader = this.leader;
    if (fault === 'frozen') node.process.close();
    if (node !== this.leader) return;
    this.leader = undefined;
    this.#scheduler.after(this.#scheduler.between(300, 700), () => {
      this.leader = this.#scheduler.pick(this.nodes.filter((other) => !other.fault));
      this.#wake();
    });
  }

  /** The node then runs all requests that it was holding, even if the client has cancelled them. */
  repair(node: Node): void {
    node.fault = undefined;
    node.process.open();
    this.#wake();
  }

  /** Resolves when `node` has worked through its queue, and has reached a leader. */
  async admit(node: Node, kind: 'read' | 'write'): Promise<void> {
    const { nowMs } = this.#scheduler;
    node.freeAtMs = Math.max(node.freeAtMs, nowMs) + node.workMs[kind];
    await this.delay(node, node.freeAtMs - nowMs);
    while (!this.leader || (node.fault && !(node.fault === 'hung disk' && kind === 'write')))
      await new Promise<void>((resolve) => this.#waiters.push(resolve));
  }

  delay(node: Node, ms: number): Promise<void> {
    return new Promise((resolve) => this.#scheduler.after(ms, () => node.process.pass(resolve)));
  }

  openSession(ttlMs: number): Reply {
    const revision = this.#results.push(undefined);
    this.#sessions.open(revision, ttlMs, this.#scheduler.nowMs);
    return { type: ReplyType.ok, revision };
  }

  /** Runs `apply` unless the session has a result for this stamp. */
  once<Result>(stamp: SessionStamp, apply: () => Result): { readonly result: Result; readonly isRepeat: boolean } {
    let isRepeat = true;
    if (this.#sessions.hasPassed(stamp)) this.repeatCount++;
    const { type, revision } = this.#sessions.once(stamp, this.#scheduler.nowMs, () => {
      isRepeat = false;
      return { type: ReplyType.ok, revision: this.#results.push(apply()) - 1 };
    });
    if (type === ReplyType.sessionExpired) throw new DcacheError('session-expired', 'the session has expired');
    return { result: this.#results[revision] as Result, isRepeat };
  }

  get(key: Uint8Array): Found | undefined {
    const value = this.#values.get(fromUtf8(key));
    return value && { value, revision: 1, expiresAtMs: 0, flags: 0 };
  }

  set(key: Uint8Array, value: Uint8Array): void {
    this.#values.set(fromUtf8(key), Uint8Array.from(value));
  }

  countOf(key: Uint8Array): number {
    return Number(fromUtf8(this.get(key)?.value ?? utf8('0')));
  }

  #wake(): void {
    for (const wake of this.#waiters.splice(0)) wake();
  }
}
