import {
  decodeMessages,
  encodeMessages,
  type Message,
  MessageType,
  type NodeId,
  type SnapshotAck,
  type SnapshotPiece,
  type Transport,
  type TransportHandler,
} from '#raft';
import type { NetworkQuality } from '../network.ts';
import { goodNetwork } from '../network.ts';
import type { Recording } from '../recording.ts';
import type { Scheduler } from '../scheduler.ts';
import type { VirtualProcess } from './process.ts';

/** Time until two nodes reconnect after their connection broke. */
const minReconnectMs = 2;
const maxReconnectMs = 40;

/** Faults that affect only votes, because elections are the most critical phase. */
export interface VoteQuality {
  /** Share of vote requests that are lost. Pre-vote requests arrive, so that terms increase. */
  readonly lostRequests: number;
  /**
   * Share of vote refusals that are delayed, as if on an older connection. They arrive soon after their receiver has
   * heard a leader, which is the most harmful moment.
   */
  readonly lateRefusals: number;
}

export const goodVotes: VoteQuality = { lostRequests: 0, lateRefusals: 0 };

/** The maximum delay after that moment. */
const maxLateMs = 30;

/** A link is steady while no message takes longer. Then a round trip takes less than 250 ms on the fastest clock. */
const steadyDelayMs = 70;

/** Receives application frames. */
export type FrameHandler = (from: NodeId, kind: number, payload: Uint8Array) => void;

/** One end of a connection. */
interface Endpoint {
  readonly process: VirtualProcess;
  readonly handler: TransportHandler;
  readonly onFrame: FrameHandler;
}

/**
 * Simulates the connections between nodes. A connection delivers messages in order, without loss or duplication, until
 * it breaks. Then all messages in flight are lost. Each message breaks its connection with a probability of a tenth of
 * `loss`. A link that is cut drops all messages in this direction until it is repaired, and no new connection is made
 * across it. Votes can have additional faults: see `VoteQuality`.
 */
export class Connections {
  quality: NetworkQuality = goodNetwork;
  votes: VoteQuality = goodVotes;
  readonly #scheduler: Scheduler;
  readonly #note: (text: string) => void;
  readonly #members = new Map<NodeId, Endpoint>();
  readonly #cut = new Set<string>();
  /** The number of the current connection of each pair of nodes, if there is one. */
  readonly #connections = new Map<string, number>();
  readonly #lastArrivalMs = new Map<string, number>();
  /** Delayed vote refusals, by receiver. */
  readonly #late = new Map<NodeId, { readonly from: NodeId; readonly message: Message }[]>();
  #count = 0;
  #isFlapping = false;
  /** Additional delay of messages to a node. */
  readonly #lagMs = new Map<NodeId, number>();
  /** Additional delay of single links. */
  readonly #detourMs = new Map<string, number>();
  /** When each pair has last connected, or received a slow message. */
  readonly #unsteadyMs = new Map<string, number>();
  /** When each pair was last cut or repaired. */
  readonly #troubledMs = new Map<string, number>();
  /** Cuts all links to the next node that transfers leadership. */
  deafensNext = false;
  /** After the next read round of this node, its outgoing links are cut, and soon its connections break. 0 for none. */
  mutesNext: NodeId = 0;
  /** Number of calls of `heal`. */
  #heals = 0;
  /** If set, collects the frames that are sent across a cut, which TCP would deliver after the repair. */
  retransmitted: { readonly from: NodeId; readonly to: NodeId; readonly deliver: () => void }[] | undefined;
  /** Records each message. */
  recording: Recording | undefined;
  delivered = 0;
  dropped = 0;

  constructor(scheduler: Scheduler, note: (text: string) => void) {
    this.#scheduler = scheduler;
    this.#note = note;
  }

  /** Creates the transport of node `id` in a process. */
  transport(id: NodeId, process: VirtualProcess, onFrame: FrameHandler = () => {}): Transport {
    process.onEnd(() => this.#leave(id, process));
    return {
      start: (handler) => {
        this.#members.set(id, { process, handler, onFrame });
        for (const other of this.#members.keys()) if (other !== id) this.#reconnect(id, other);
      },
      send: (to, all) => {
        if (this.deafensNext && all.some(({ type }) => type === MessageType.timeoutNow)) {
          this.deafensNext = false;
          for (const other of this.#members.keys()) if (other !== id) this.cut(other, id);
        }
        if (this.mutesNext === id && all.some(({ type, context }) => type === MessageType.heartbeat && context !== 0)) {
          this.mutesNext = 0;
          const others = [...this.#members.keys()].filter((other) => other !== id);
          // The requests and the responses arrive first. Then the connections break.
          const askedMs = 2 * this.quality.maxDelayMs;
          this.#unlessHealed(askedMs, () => {
            for (const other of others) this.cut(id, other);
          });
          this.#unlessHealed(askedMs + (this.#lagMs.get(id) ?? 0), () => {
            for (const other of others) this.#break(id, other);
          });
        }
        const messages = all.filter((message) => !this.#isAstray(id, to, message));
        if (messages.length === 0) return;
        const types = messages.map(({ type, term, index, commit }) => `${type}:${term}:${index}:${commit}`).join();
        const bytes = encodeMessages(messages);
        const isOfLeader = messages.some(({ type }) => type === MessageType.heartbeat);
        const isTaken = this.#send(id, to, types, ({ handler }) => {
          if (isOfLeader) this.#deliverLate(to);
          handler.onMessages(id, this.#decode(bytes));
        });
        if (!isTaken) process.defer(() => this.#members.get(id)?.handler.onUnreachable(to));
      },
      sendSnapshotPiece: (to, piece: SnapshotPiece) =>
        this.#send(id, to, 'piece', ({ handler }) => handler.onSnapshotPiece(id, piece)),
      sendSnapshotAck: (to, ack: SnapshotAck) =>
        this.#send(id, to, 'ack', ({ handler }) => handler.onSnapshotAck(id, ack)),
      stop: async () => this.#leave(id, process),
    };
  }

  /** Sends an application frame. */
  sendFrame(from: NodeId, to: NodeId, kind: number, payload: Uint8Array): 'sent' | 'no-link' {
    const bytes = new Uint8Array(payload);
    if (this.retransmitted && this.isCut(from, to) && this.isOpen(from, to)) {
      this.retransmitted.push({ from, to, deliver: () => this.#members.get(to)?.onFrame(from, kind, bytes) });
      return 'sent';
    }
    return this.#send(from, to, `frame ${kind}`, ({ onFrame }) => onFrame(from, kind, bytes)) ? 'sent' : 'no-link';
  }

  /** Discards the frames that a node has sent across a cut. */
  reset(from: NodeId, to: NodeId): void {
    this.retransmitted &&= this.retransmitted.filter((frame) => frame.from !== from || frame.to !== to);
  }

  /** The links that are cut, as `from>to`. */
  get cuts(): Iterable<string> {
    return this.#cut;
  }

  /** Whether two nodes have a connection. It may be cut without their knowledge. */
  /** Whether packets are lost in either direction. */
  isCut(a: NodeId, b: NodeId): boolean {
    return this.#cut.has(`${a}>${b}`) || this.#cut.has(`${b}>${a}`);
  }

  isOpen(a: NodeId, b: NodeId): boolean {
    return this.#connections.has(pair(a, b));
  }

  cut(from: NodeId, to: NodeId): void {
    this.#cut.add(`${from}>${to}`);
    this.#troubledMs.set(pair(from, to), Number.POSITIVE_INFINITY);
  }

  /** Delays all messages to a node by `ms`, until `heal`. */
  lag(to: NodeId, ms: number): void {
    this.#lagMs.set(to, ms);
  }

  /** The time since when two nodes can communicate, in milliseconds, or 0 if they cannot. */
  calmMs(a: NodeId, b: NodeId): number {
    return Math.max(0, this.#scheduler.nowMs - (this.#troubledMs.get(pair(a, b)) ?? Number.NEGATIVE_INFINITY));
  }

  /** Delays the messages of one link by `ms`. The returned function ends that. */
  detour(from: NodeId, to: NodeId, ms: number): () => void {
    this.#detourMs.set(`${from}>${to}`, ms);
    return () => this.#detourMs.delete(`${from}>${to}`);
  }

  /** The time since when two nodes have one connection on which no message is lost or slow, in milliseconds. */
  steadyMs(a: NodeId, b: NodeId): number {
    if (!this.isOpen(a, b)) return 0;
    return Math.min(this.calmMs(a, b), this.#scheduler.nowMs - this.#unsteadyMs.get(pair(a, b))!);
  }

  /** Cuts all links between the groups, in both directions. */
  partition(one: readonly NodeId[], other: readonly NodeId[]): void {
    for (const a of one) {
      for (const b of other) {
        this.cut(a, b);
        this.cut(b, a);
      }
    }
  }

  /**
   * Cuts the links of a node repeatedly, and repairs some of them for short times in between, until `heal`. This
   * affects one node at a time, because otherwise nothing would work.
   */
  flap(id: NodeId, others: readonly NodeId[], times: number): void {
    if (this.#isFlapping) return;
    this.#isFlapping = true;
    const later = (minMs: number, maxMs: number, run: () => void): void =>
      this.#unlessHealed(this.#scheduler.between(minMs, maxMs), run);
    const again = (left: number): void => {
      this.partition([id], others);
      // The nodes notice that the connection is closed.
      for (const other of others) this.#break(id, other);
      later(100, 250, () => {
        for (const other of others) if (left === 0 || this.#scheduler.chance(0.6)) this.#mend(id, other);
        if (left > 0) later(10, 80, () => again(left - 1));
        else this.#isFlapping = false;
      });
    };
    again(times);
  }

  #mend(a: NodeId, b: NodeId): void {
    this.#cut.delete(`${a}>${b}`);
    this.#cut.delete(`${b}>${a}`);
    this.#troubledMs.set(pair(a, b), this.#scheduler.nowMs);
  }

  /** Calls `run` later, but not if all links are repaired in the meantime. */
  #unlessHealed(delayMs: number, run: () => void): void {
    const heals = this.#heals;
    this.#scheduler.after(delayMs, () => {
      if (heals === this.#heals) run();
    });
  }

  /** Repairs all links. The affected nodes reconnect. */
  heal(): void {
    this.#heals++;
    this.#isFlapping = false;
    this.#lagMs.clear();
    this.deafensNext = false;
    this.mutesNext = 0;
    const cut = [...this.#cut];
    this.#cut.clear();
    for (const link of cut) {
      const [from, to] = link.split('>').map(Number) as [NodeId, NodeId];
      this.#troubledMs.set(pair(from, to), this.#scheduler.nowMs);
      if (from < to || !cut.includes(`${to}>${from}`)) this.#break(from, to);
    }
  }

  /** Whether a vote message is lost or delayed. */
  #isAstray(from: NodeId, to: NodeId, message: Message): boolean {
    const { lostRequests, lateRefusals } = this.votes;
    switch (message.type) {
      case MessageType.vote:
        return this.#scheduler.chance(lostRequests);
      case MessageType.voteResponse:
      case MessageType.preVoteResponse:
        if (!message.reject || !this.#scheduler.chance(lateRefusals)) return false;
        this.#late.set(to, [...(this.#late.get(to) ?? []), { from, message }]);
        return true;
      default:
        return false;
    }
  }

  /** A node has heard a leader: delivers the delayed refusals. */
  #deliverLate(to: NodeId): void {
    const late = this.#late.get(to) ?? [];
    this.#late.delete(to);
    for (const { from, message } of late)
      this.#scheduler.after(this.#scheduler.between(0, maxLateMs), () => {
        const member = this.#members.get(to);
        this.#note(`${from}>${to} late refusal of term ${message.term}`);
        member?.process.post(() => member.handler.onMessages(from, [message]));
      });
  }

  #decode(bytes: Uint8Array): readonly Message[] {
    return decodeMessages(bytes);
  }

  /** Returns false if there is no connection. */
  #send(from: NodeId, to: NodeId, what: string, receive: (endpoint: Endpoint) => void): boolean {
    const connection = this.#connections.get(pair(from, to));
    if (connection === undefined) {
      this.dropped++;
      return false;
    }
    const { minDelayMs, maxDelayMs, stragglers, loss } = this.quality;
    if (this.#scheduler.chance(loss / 10)) {
      this.#break(from, to);
      return false;
    }
    const link = `${from}>${to}`;
    const delayMs = this.#scheduler.between(minDelayMs, maxDelayMs) * (this.#scheduler.chance(stragglers) ? 10 : 1);
    const lagMs = (this.#lagMs.get(to) ?? 0) + (this.#detourMs.get(link) ?? 0);
    const atMs = Math.max(this.#scheduler.nowMs + delayMs + lagMs, this.#lastArrivalMs.get(link) ?? 0);
    this.#lastArrivalMs.set(link, atMs);
    const sentMs = this.#scheduler.nowMs;
    if (atMs - sentMs > steadyDelayMs)
      this.#unsteadyMs.set(pair(from, to), Math.max(atMs, this.#unsteadyMs.get(pair(from, to))!));
    this.#scheduler.after(atMs - sentMs, () => {
      const isLost = this.#cut.has(link) || this.#connections.get(pair(from, to)) !== connection;
      this.recording?.message({ from, to, sentMs, endMs: this.#scheduler.nowMs, isLost, what });
      if (isLost) {
        this.dropped++;
        return;
      }
      this.delivered++;
      this.#note(`${link} ${what}`);
      const member = this.#members.get(to);
      member?.process.post(() => receive(member));
    });
    return true;
  }

  #break(a: NodeId, b: NodeId): void {
    if (!this.#connections.delete(pair(a, b))) return;
    this.#note(`connection ${a}-${b} broke`);
    for (const [id, other] of [
      [a, b],
      [b, a],
    ] as const) {
      const member = this.#members.get(id);
      member?.process.defer(() => member.handler.onUnreachable(other));
    }
    this.#reconnect(a, b);
  }

  #reconnect(a: NodeId, b: NodeId): void {
    this.#scheduler.after(this.#scheduler.between(minReconnectMs, maxReconnectMs), () => {
      const [one, other] = [this.#members.get(a), this.#members.get(b)];
      if (one === undefined || other === undefined || this.#connections.has(pair(a, b))) return;
      if (this.#cut.has(`${a}>${b}`) || this.#cut.has(`${b}>${a}`)) return this.#reconnect(a, b);
      this.#connections.set(pair(a, b), ++this.#count);
      this.#unsteadyMs.set(pair(a, b), this.#scheduler.nowMs);
      this.#lastArrivalMs.delete(`${a}>${b}`);
      this.#lastArrivalMs.delete(`${b}>${a}`);
      one.process.post(() => one.handler.onConnect(b));
      other.process.post(() => other.handler.onConnect(a));
    });
  }

  #leave(id: NodeId, process: VirtualProcess): void {
    if (this.#members.get(id)?.process !== process) return;
    this.#members.delete(id);
    for (const other of this.#members.keys()) this.#break(id, other);
  }
}

function pair(a: NodeId, b: NodeId): string {
  return a < b ? `${a}-${b}` : `${b}-${a}`;
}
