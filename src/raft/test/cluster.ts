import { fromUtf8, SeededRandom, utf8 } from '#base';
import { steadyClock, turn, until } from '#testing';
import type { ConfChangeV2 } from '../core/conf-change.ts';
import type { ConfState, NodeId, SnapshotMetadata } from '../core/message.ts';
import { type LogStorage, MemoryStorage } from '../log/storage.ts';
import { RaftNode } from '../node.ts';
import type { RaftNodeOptions } from '../options.ts';
import type { AppliedEntry, StateMachine, StateMachineSnapshot } from '../state-machine.ts';
import { MemoryNetwork } from './memory-network.ts';

/** A map of strings. An entry is `key=value`. The reply is the previous value of the key. */
export class TextMap implements StateMachine<string | undefined> {
  values: Map<string, string> = new Map();
  applied: string[] = [];
  memberships: { context: string; confState: ConfState; index: number }[] = [];
  restores = 0;
  openSnapshots = 0;
  /** Size of a snapshot chunk in bytes. */
  chunkBytes = 64;
  /** Awaited for each chunk during `restore`. */
  onRestoreChunk: ((chunk: Uint8Array) => void | Promise<void>) | undefined;

  apply({ data }: AppliedEntry): string | undefined {
    const text = fromUtf8(data);
    const cut = text.indexOf('=');
    const key = text.slice(0, cut);
    const before = this.values.get(key);
    this.values.set(key, text.slice(cut + 1));
    this.applied.push(text);
    return before;
  }

  applyMembership(change: ConfChangeV2, confState: ConfState, index: number): void {
    this.memberships.push({ context: fromUtf8(change.context ?? new Uint8Array(0)), confState, index });
  }

  snapshot(): StateMachineSnapshot {
    const bytes = utf8(JSON.stringify([...this.values]));
    const { chunkBytes } = this;
    this.openSnapshots++;
    return {
      *chunks() {
        for (let at = 0; at < bytes.length; at += chunkBytes) yield bytes.slice(at, at + chunkBytes);
      },
      close: () => {
        this.openSnapshots--;
      },
    };
  }

  async restore(chunks: AsyncIterable<Uint8Array>, _metadata: SnapshotMetadata): Promise<void> {
    this.values.clear();
    const parts: Uint8Array[] = [];
    for await (const chunk of chunks) {
      await this.onRestoreChunk?.(chunk);
      parts.push(Buffer.from(chunk));
    }
    this.values = new Map(JSON.parse(Buffer.concat(parts).toString()));
    this.restores++;
  }
}

export type TextNode = RaftNode<string | undefined>;

/** Nodes of one process that are connected by a network in memory. Disposal stops all of them. */
export class TestCluster implements AsyncDisposable {
  readonly network: MemoryNetwork = new MemoryNetwork();
  readonly nodes: Map<NodeId, TextNode> = new Map();
  readonly maps: Map<NodeId, TextMap> = new Map();
  readonly #keepAlive: NodeJS.Timeout;
  readonly #options: Partial<RaftNodeOptions<string | undefined>>;

  constructor(options: Partial<RaftNodeOptions<string | undefined>> = {}) {
    // Elections take 0.3 to 0.6 s. With shorter timeouts, a slow machine loses leaders during a test.
    this.#options = { tickMs: 10, electionTicks: 30, heartbeatTicks: 3, clock: steadyClock, ...options };
    // The timers of the clock do not keep the process alive, but a test must wait for them.
    this.#keepAlive = setInterval(() => {}, 1000);
  }

  /** Starts a node. */
  async start(
    id: NodeId,
    options: Partial<RaftNodeOptions<string | undefined>> = {},
    storage: LogStorage = new MemoryStorage(),
  ): Promise<TextNode> {
    const map = new TextMap();
    const node: TextNode = new RaftNode({
      id,
      storage,
      transport: this.network.transport(id),
      stateMachine: map,
      random: new SeededRandom(id),
      ...this.#options,
      ...options,
    });
    await node.start();
    this.nodes.set(id, node);
    this.maps.set(id, map);
    return node;
  }

  /** Creates a cluster with node 1, and adds the others as voters. Resolves when all nodes know all voters. */
  async bootstrap(size: number): Promise<TextNode> {
    const founder = await this.start(1, { bootstrap: { context: utf8('n1') } });
    await until('the founder leads', () => founder.status().role === 'leader');
    for (let id = 2; id <= size; id++) await this.addVoter(founder, id);
    // A node that has not applied the last promotion counts its quorum without the new voter.
    await until('all know all voters', () =>
      [...this.nodes.values()].every((node) => node.status().confState.voters.length === size),
    );
    return founder;
  }

  async addVoter(leader: TextNode, id: NodeId): Promise<TextNode> {
    const node = await this.start(id);
    await leader.changeMembership({ type: 'add-learner', id, context: utf8(`n${id}`) });
    await until(`node ${id} is up to date`, () =>
      leader.status().progress.some((peer) => peer.id === id && peer.state === 'replicate'),
    );
    await retry(() => leader.changeMembership({ type: 'promote', id }));
    return node;
  }

  node(id: NodeId): TextNode {
    return this.nodes.get(id)!;
  }

  map(id: NodeId): TextMap {
    return this.maps.get(id)!;
  }

  /** The leader with the highest term among these nodes. Waits until there is one. */
  async leader(among: readonly NodeId[] = [...this.nodes.keys()]): Promise<TextNode> {
    return until(`one of ${among} leads`, () => {
      const leaders = among.map((id) => this.node(id)).filter((node) => node.status().role === 'leader');
      return leaders.sort((a, b) => b.status().term - a.status().term)[0];
    });
  }

  /**
   * Sends a write to the current leader until it is acknowledged. A write with unknown outcome is repeated. That is
   * safe, because setting a key twice to the same value has no effect.
   */
  async write(text: string): Promise<void> {
    await retry(async () => {
      const leader = await this.leader();
      await leader.propose(utf8(text));
    });
  }

  async stop(id: NodeId): Promise<void> {
    await this.node(id).stop();
    this.nodes.delete(id);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const stopped = Promise.all([...this.nodes.values()].map((node) => node.stop()));
    // After a failed test, a disk may never respond.
    let timer: NodeJS.Timeout | undefined;
    const timeout = new Promise((resolve) => {
      timer = setTimeout(resolve, 5_000);
    });
    await Promise.race([stopped, timeout]);
    clearTimeout(timer);
    clearInterval(this.#keepAlive);
  }
}

/** Time limit for conditions on a slow machine, in milliseconds. */
const patienceMs = 30_000;

/** Runs everything that does not wait for a timer. A network message takes one turn of the event loop. */
export async function quiet(): Promise<void> {
  await turn(50);
}

/** Calls `run` until it succeeds. After the time limit, rejects with the last error. */
export async function retry<T>(run: () => Promise<T>): Promise<T> {
  const deadlineMs = performance.now() + patienceMs;
  for (;;) {
    try {
      return await run();
    } catch (error) {
      if (performance.now() > deadlineMs) throw error;
      await new Promise((resolve) => setTimeout(resolve, 1));
    }
  }
}

/** The code of the error with which a promise rejects, or 'resolved'. */
export async function codeOf(promise: Promise<unknown>): Promise<string> {
  try {
    await promise;
    return 'resolved';
  } catch (error) {
    return (error as { code?: string }).code ?? String(error);
  }
}
