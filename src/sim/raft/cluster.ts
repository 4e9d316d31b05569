import { type ConfState, type Message, MessageType, type NodeId, type Snapshot, type Status } from '#raft';
import { Network } from '../network.ts';
import type { NodeView, Recording } from '../recording.ts';
import type { Scheduler } from '../scheduler.ts';
import type { TraceLog } from '../trace.ts';
import type { Checkers } from './checkers.ts';
import { LateResponses } from './late-responses.ts';
import { SimNode } from './node.ts';
import type { NodeSettings, NodeWorld } from './world.ts';

/** Minimum and maximum time until a write is durable. */
export interface DiskQuality {
  readonly minSyncMs: number;
  readonly maxSyncMs: number;
  /** Probability that a write takes twenty times as long. */
  readonly stalls: number;
}

export const goodDisk: DiskQuality = { minSyncMs: 0.2, maxSyncMs: 2, stalls: 0 };

/** The logs of the first members start with a snapshot that contains all of them. Later nodes receive a snapshot. */
const bootstrapIndex = 1;

/** All nodes of a run, including removed ones, and their network. */
export class Cluster {
  readonly network: Network<Message>;
  readonly nodes: Map<NodeId, SimNode> = new Map();
  /** Nodes that were removed and have ended. */
  readonly removed: SimNode[] = [];
  diskQuality: DiskQuality = goodDisk;
  readonly late: LateResponses;
  readonly scheduler: Scheduler;
  readonly settings: NodeSettings;
  /** Number of messages that were lost, blocked, or had no receiver. */
  dropped = 0;
  delivered = 0;
  crashes = 0;
  /** Called when a node becomes leader. */
  onElected: () => void = () => {};
  readonly #trace: TraceLog;
  readonly #world: NodeWorld;
  #lastId = 0;

  constructor(scheduler: Scheduler, settings: NodeSettings, checkers: Checkers, trace: TraceLog) {
    this.scheduler = scheduler;
    this.settings = settings;
    this.#trace = trace;
    this.network = new Network(scheduler, (from, to, message) => this.#deliver(from, to, message));
    this.late = new LateResponses(scheduler, (from, to, message) => this.#deliver(from, to, message));
    this.#world = {
      scheduler,
      checkers,
      note: (text) => this.note(text),
      send: (sender, message) => this.#send(sender, message),
      elected: () => {
        this.late.release();
        this.onElected();
      },
      crashed: () => {
        this.crashes++;
      },
      syncDelayMs: () => this.#syncDelayMs(),
    };
  }

  /** Records all messages. */
  record(recording: Recording): void {
    this.network.onEnd = (from, to, { type, term, index }, sentMs, isLost) =>
      recording.message({
        from,
        to,
        sentMs,
        endMs: this.scheduler.nowMs,
        isLost,
        what: `${typeNames[type]} term ${term} index ${index}`,
      });
  }

  /** The current state of all nodes, for a recording. */
  *views(): Iterable<readonly [NodeId, NodeView]> {
    for (const [id, node] of this.nodes) {
      const status = node.status();
      const [firstIndex, lastIndex] = [node.disk.firstIndex(), node.disk.lastIndex()];
      const role = status === undefined ? 'down' : node.isPaused ? 'paused' : roleNames[status.role]!;
      yield [id, { role, term: status?.term ?? 0, commitIndex: status?.commit ?? 0, firstIndex, lastIndex }];
    }
  }

  note(text: string): void {
    this.#trace.add(this.scheduler.nowMs, text);
  }

  /** Creates a cluster of `count` voters and starts them. */
  bootstrap(count: number): void {
    const voters = Array.from({ length: count }, () => ++this.#lastId);
    const confState: ConfState = { voters, learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };
    const metadata = { index: bootstrapIndex, term: 1, confState };
    for (const id of voters) this.#add(id, { metadata, data: new Uint8Array() });
    for (const id of voters) this.nodes.get(id)!.start();
  }

  /** Starts a node with a new id and an empty disk. It knows no other node until a leader contacts it. */
  addNode(): SimNode {
    const node = this.#add(++this.#lastId, undefined);
    node.start();
    return node;
  }

  /** Ends the process and removes its disk. Its id is never used again. */
  destroy(id: NodeId): void {
    const node = this.nodes.get(id);
    if (node === undefined) return;
    node.crash();
    this.nodes.delete(id);
    this.removed.push(node);
    this.note(`destroy ${id}`);
  }

  get up(): SimNode[] {
    return [...this.nodes.values()].filter((node) => node.isUp);
  }

  /** The running leader with the highest term, and its status. */
  leader(): { readonly node: SimNode; readonly status: Status } | undefined {
    let best: { node: SimNode; status: Status } | undefined;
    for (const node of this.nodes.values()) {
      if (!node.isLeader || node.isPaused) continue;
      const status = node.status()!;
      if (best === undefined || status.term > best.status.term) best = { node, status };
    }
    return best;
  }

  #add(id: NodeId, initial: Snapshot | undefined): SimNode {
    const node = new SimNode(id, this.settings, this.#world, initial);
    this.nodes.set(id, node);
    return node;
  }

  /**
   * `sender` is the node that sends the message. `message.from` can be another one, for example in a forwarded read.
   */
  #send(sender: NodeId, message: Message): void {
    const { scheduler, network, nodes } = this;
    const { to, type } = message;
    this.late.see(sender, message);
    const outcome = nodes.has(to) ? network.send(sender, to, message) : 'blocked';
    if (outcome !== 'sent') this.dropped++;
    const tell = nodes.get(sender);
    if (type === MessageType.snapshot) {
      scheduler.after(scheduler.between(1, 20), () =>
        tell?.tell((core) => core.reportSnapshot(to, outcome === 'sent')),
      );
    } else if (outcome === 'blocked' && scheduler.chance(0.1)) {
      scheduler.after(scheduler.between(0, 5), () => tell?.tell((core) => core.reportUnreachable(to)));
    }
  }

  #deliver(from: NodeId, to: NodeId, message: Message): void {
    const node = this.nodes.get(to);
    if (node === undefined || !node.isUp) {
      this.dropped++;
      return;
    }
    this.delivered++;
    const { type, term, index, commit, reject, entries, context } = message;
    this.note(
      `${typeNames[type]} ${from}>${to} t${term} i${index} c${commit} e${entries.length}${reject ? ' reject' : ''} x${context}`,
    );
    node.receive(message);
  }

  #syncDelayMs(): number {
    if (!this.settings.isDurable) return 0;
    const { minSyncMs, maxSyncMs, stalls } = this.diskQuality;
    return this.scheduler.between(minSyncMs, maxSyncMs) * (this.scheduler.chance(stalls) ? 20 : 1);
  }
}

/** In the order of the core's `Role`. */
const roleNames = ['follower', 'candidate', 'leader', 'pre-candidate'] as const;

const typeNames: readonly string[] = Object.entries(MessageType)
  .sort((a, b) => a[1] - b[1])
  .map(([name]) => name);
