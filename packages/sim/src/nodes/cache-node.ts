import type { Socket } from 'node:net';
import { ByteWriter, type Clock, silentLogger } from '@dcache/base';
import type { NodeStatus } from '@dcache/protocol';
import { defaultLimits, ReadLevel, type Reply, RespEncoded, type RespReply, RespReplyWriter } from '@dcache/protocol';
import type { LogStorage, NodeId, RaftNodeOptions, Transport } from '@dcache/raft';
import {
  type CacheStateMachine,
  type Change,
  ClientResources,
  commands,
  featureLevel,
  type GossipMember,
  Group,
  handlePeerFrame,
  InputGuard,
  type Links,
  nearCall,
  nearReads,
  type PeerTime,
  ReplyReader,
  RequestMetrics,
  RespClient,
  RespConnection,
  type RespServer,
  respServerOf,
  runCommand,
  SlowLog,
  type StampListener,
  toReply,
  WatchService,
  watchCall,
  writeIdentity,
} from 'dcache/simulation';
import type { Connections } from './connections.js';
import type { VirtualProcess } from './process.js';

export const clusterId = '51a1a7ed51a1a7ed';
/** Small segments, so that old changes are removed in small steps. */
const watchSegmentBytes = 512;
/** How long a member must be failed in gossip before the leader removes it. */
export const removeFailedAfterMs = 4_000;
/** Larger clusters than this have members that do not vote. */
export const voterLimit = 5;

export interface CacheNodeOptions {
  readonly id: NodeId;
  readonly name: string;
  readonly isInMemory: boolean;
  /** Default: `removeFailedAfterMs`. */
  readonly removeFailedAfterMs?: number | undefined;
  readonly process: VirtualProcess;
  readonly storage: LogStorage;
  readonly connections: Connections;
  /** Creates the state machine, which reports log time to `onStamp`. */
  readonly machine: (onStamp: StampListener) => CacheStateMachine;
  /** Wraps the transport, to observe or change its messages, and `end` is called if the node disconnects it. */
  readonly watch: (transport: Transport) => Transport;
  /** Whether keyspace notifications are on. */
  readonly notifies?: boolean | undefined;
  /** Whether reads without a level, such as those of Redis commands, have the level `lease`. */
  readonly readsAtLease?: boolean | undefined;
  readonly isFounder: boolean;
  readonly raft: Partial<RaftNodeOptions<readonly Reply[]>>;
  /** The current members in gossip. */
  readonly gossip: () => readonly GossipMember[];
  /** The clocks that another node sends when it connects. */
  readonly clocksOf: (id: NodeId) => PeerTime | undefined;
  readonly onFatal: (error: Error) => void;
  /** Size of the changes that are kept for watches. */
  readonly watchBytes: number;
  /** Called for each applied change. */
  readonly changed: (change: Change) => void;
  /** Whether to send the last message again with each connection, for a mutation. */
  readonly publishesAgain: boolean;
}

/** The calls of clients, with the handlers of the server. */
export interface NodeCalls {
  readonly watch: ReturnType<typeof watchCall>;
  readonly near: ReturnType<typeof nearCall>;
  readonly getNear: ReturnType<typeof nearReads>['getNear'];
}

/** The nodes are in three zones. */
export const zoneOf = (id: NodeId): string => 'abc'[id % 3]!;

/**
 * A node: the `Group` of the server and the Redis commands with pub/sub, connected like in `Server`. Only sockets and
 * gossip are simulated.
 */
export class CacheNode {
  readonly id: NodeId;
  readonly group: Group;
  readonly clock: Clock;
  readonly calls: NodeCalls;
  readonly #watches: WatchService;
  readonly #server: RespServer;
  readonly #clients = new Map<number, RespClient>();
  #lastClientId = 0;
  #slowUntilMs = 0;

  private constructor(parts: CacheNodeOptions) {
    const { id, process, storage } = parts;
    const { clock } = process;
    this.id = id;
    this.clock = clock;
    const identity = new ByteWriter();
    writeIdentity(identity, { name: parts.name, rpcAddr: addressOf(id) });
    const group = new Group({
      settings: {
        id: parts.name,
        maxValueBytes: defaultLimits.maxValueBytes,
        watchBytes: parts.watchBytes,
        trailingEntries: 15,
        removeFailedAfterMs: parts.removeFailedAfterMs ?? removeFailedAfterMs,
        voters: voterLimit,
        standalone: false,
        zone: zoneOf(id),
        defaultTtlMs: 0,
        readConsistency: parts.readsAtLease ? ReadLevel.lease : ReadLevel.linearizable,
        requestTimeoutMs: 5_000,
        inMemory: parts.isInMemory,
        lostMajority: 'renew',
      },
      localNode: {
        openLog: { storage, raftId: id, cluster: clusterId },
        serf: { members: parts.gossip },
        identity: () => identity.copy(),
        announce: () => {},
      },
      makeStateMachine: parts.machine,
      connect: (to) => linksOf(to, parts),
      raft: parts.raft,
      deferWork: (run) => {
        const leftMs = this.#slowUntilMs - clock.monotonicMs();
        if (leftMs > 0) clock.after(leftMs, run);
        else process.defer(run);
      },
      watchSegmentBytes,
      observeRead: () => {},
      clock,
      uptimeMs: process.uptimeMs,
      logger: silentLogger,
      onFatal: parts.onFatal,
    });
    this.group = group;
    const { changes, near, relay, requests, time } = group;
    changes.listen(parts.changed);
    this.#watches = new WatchService({
      watches: changes.watches,
      clock,
      cluster: () => clusterId,
      caughtUp: (level) => requests.readStore({ level }, () => {}),
      appliedIndex: () => (group.status()?.appliedIndex ?? 0) + group.stateMachine.indexBase,
      hasLeader: () => group.hasLeader,
      onCutOff: changes.interrupt,
    });
    this.calls = {
      watch: watchCall(this.#watches, defaultLimits, silentLogger),
      near: nearCall(near, silentLogger),
      ...nearReads(near, defaultLimits, () => time.nowMs()),
    };
    this.#server = respServerOf(
      {
        data: requests,
        resources: new ClientResources({ clock }),
        guard: new InputGuard(silentLogger, clock),
        relay,
        limits: defaultLimits,
        version: '',
        notifyKeyspaceEvents: parts.notifies ? 'Kg' : '',
        clock,
        logger: silentLogger,
        metrics: new RequestMetrics(new SlowLog(0, clock, silentLogger)),
        status: () => ({ isReady: true }) as NodeStatus,
      },
      this.#clients,
    );
  }

  static async start(parts: CacheNodeOptions): Promise<CacheNode> {
    const node = new CacheNode(parts);
    await node.group.start(parts.isFounder);
    return node;
  }

  /** Long updates that begin before this time of `clock` take until then. */
  slowWorkUntil(untilMs: number): void {
    this.#slowUntilMs = untilMs;
  }

  /** Ends the watches, so that clients continue on another node. Call it before the node leaves. */
  sendAway(): void {
    this.#watches.leave();
    this.group.near.leave();
  }

  clocks(): PeerTime | undefined {
    return this.group.identity().time;
  }

  /** Serves a connection of a Redis client. */
  accept(socket: Socket): void {
    const { client } = new RespConnection(socket, ++this.#lastClientId, this.#server);
    this.#clients.set(client.id, client);
    socket.once('close', () => {
      this.#clients.delete(client.id);
      this.#server.subscriptions.deleteAll(client);
    });
  }

  /** Connects a Redis client without a socket. `hear` receives its messages. */
  connect(hear: (reply: RespReply) => void = () => {}, end: () => void = () => {}): RespClient {
    const id = ++this.#lastClientId;
    const client = new RespClient({
      id,
      address: '',
      server: this.#server,
      writer: new RespReplyWriter(),
      sinceMs: 0,
      access: 'write',
      push: (reply) => {
        hear(reply);
        return true;
      },
      end,
    });
    this.#clients.set(id, client);
    return client;
  }
}

/** The connections to the other nodes, without sockets. */
export function linksOf(
  group: Group,
  parts: Pick<CacheNodeOptions, 'id' | 'process' | 'connections' | 'watch' | 'clocksOf' | 'publishesAgain'>,
): Links {
  const { id, process, connections, watch, clocksOf, publishesAgain } = parts;
  const met = new Set<NodeId>();
  let lastBatch: Uint8Array | undefined;
  const rememberBatches = (): void => {
    const { listener } = group.messages;
    const { deliver } = listener;
    listener.deliver = (body, counts) => {
      if (body.length > 0) lastBatch = body;
      deliver(body, counts);
    };
  };
  const sendFrame: Links['sendFrame'] = (to, kind, payload) => connections.sendFrame(id, to, kind, payload);
  const transport = connections.transport(id, process, (from, kind, payload) =>
    handlePeerFrame(
      group,
      from,
      kind,
      payload,
      (answer, bytes) => sendFrame(from, answer, bytes) === 'sent',
      silentLogger,
    ),
  );
  const linked = watch({
    ...transport,
    start: (handler) =>
      transport.start({
        ...handler,
        onConnect: (peer) => {
          if (publishesAgain && met.size === 0) rememberBatches();
          met.add(peer);
          group.linkUp(peer, clocksOf(peer));
          handler.onConnect(peer);
          if (lastBatch) group.messages.listener.deliver(lastBatch, undefined);
        },
        onUnreachable: (peer) => {
          group.linkDown(peer);
          handler.onUnreachable(peer);
        },
      }),
  });
  return {
    ...linked,
    sendFrame,
    sendInOrder: sendFrame,
    ensureConnected: (peer) => connections.isOpen(id, peer),
    featureOf: (peer) => (met.has(peer) ? featureLevel : undefined),
    accept: () => {},
  };
}

/** Runs one Redis command. Rejects with a `RespError` or a `DcacheError`. */
export async function ask(client: RespClient, name: string, ...args: readonly string[]): Promise<RespReply> {
  return decoded(await runCommand(commands.get(name)!, [name, ...args].map(bytesOf), client));
}

/** A reply as its client sees it. The leader encodes those to the clients of other nodes. */
function decoded(reply: RespReply): RespReply {
  if (Array.isArray(reply)) return reply.map(decoded);
  if (!(reply instanceof RespEncoded)) return reply;
  const reader = new ReplyReader();
  reader.push(Buffer.concat(reply.parts));
  return toReply(reader.next()!);
}

/** Runs commands between MULTI and EXEC. */
export async function askTogether(
  client: RespClient,
  all: readonly (readonly [name: string, ...args: string[]])[],
): Promise<readonly RespReply[]> {
  const queue = all.map((words) => {
    const args = words.map(bytesOf);
    return { command: commands.get(words[0])!, args, given: args, database: 0 };
  });
  client.transaction = { queue, bytes: 0, isBroken: false, database: 0 };
  return (await ask(client, 'exec')) as readonly RespReply[];
}

export function addressOf(id: NodeId): string {
  return `10.0.0.${id}:9200`;
}

const bytesOf = (text: string): Uint8Array => Buffer.from(text);
