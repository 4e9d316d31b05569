import type { Socket } from 'node:net';
import { type Clock, type Logger, SeededRandom, silentLogger } from '#base';
import { defaultLimits, type Reply, type RespReply, RespReplyWriter } from '#protocol';
import { type Message, MessageType, makeMessage, type NodeId, type RaftNodeOptions } from '#raft';
import {
  type ClusterNode,
  createNodeContext,
  nearCall,
  nearReads,
  type Platform,
  type Replica,
  type RespApi,
  RespClient,
  type ServerContext,
  type ServerOptions,
  Supervisor,
  sumOfPorts,
  watchCall,
} from '#server/simulation';
import { type LinkOptions, linksOf } from './links.ts';
import { type AgentOptions, gossipPort, PoolAgent } from './pool.ts';

export const rpcPort = 9_200;

export interface SimulatedNodeOptions
  extends AgentOptions,
    LinkOptions,
    Pick<Platform, 'openLog' | 'storage' | 'textFile' | 'extendMachine'> {
  readonly settings: ServerOptions;
  /** These may be smaller than their options allow, so that short runs reach them. */
  readonly sizes?: { readonly watchBytes: number; readonly trailingEntries: number };
  readonly context?: ServerContext | undefined;
  readonly raft?: Partial<RaftNodeOptions<readonly Reply[]>>;
  /** The id of a cluster that this node bootstraps. Default: the seed chooses it. */
  readonly clusterId?: string | undefined;
  /** Called before an empty node replaces one with a disk. */
  readonly setLogAside?: () => void;
  readonly onLog?: (message: string) => void;
  /** Also called for an exception in a handler, which a real node only logs. */
  readonly onFatal: (error: Error) => void;
}

/** The gRPC calls of clients, with the handlers of the server. */
export interface NodeCalls {
  readonly watch: ReturnType<typeof watchCall>;
  readonly near: ReturnType<typeof nearCall>;
  readonly getNear: ReturnType<typeof nearReads>['getNear'];
}

/** The node of all simulations: the `Supervisor` of a `Server` with everything below it, on a simulated `Platform`. */
export class SimulatedNode {
  readonly supervisor: Supervisor;
  readonly clock: Clock;
  readonly #options: SimulatedNodeOptions;
  #resp: RespApi | undefined;
  #receive: (message: Message) => void = () => {};
  #lastClientId = 0;
  #slowUntilMs = 0;

  constructor(options: SimulatedNodeOptions) {
    const { name, host, service, process } = options;
    this.#options = options;
    this.clock = process.clock;
    const onFatal = (error: Error): void => {
      if (!process.isEnded) options.onFatal(error);
    };
    const context = { ...options.context, clock: process.clock, logger: loggerOf(options.onLog, onFatal), onFatal };
    const settings = {
      id: name,
      addr: `${host}:0`,
      rpcPort: 0,
      // No socket is opened.
      insecure: true,
      resp: true,
      http: false,
      grpc: false,
      dataDir: '/data',
      // The durations of requests are measured in real time.
      slowRequestMs: 0,
      ...(service !== undefined && { join: [`${host}:${gossipPort}`] }),
      ...options.settings,
    };
    const checked = createNodeContext(settings, context);
    this.supervisor = new Supervisor(
      { ...checked, settings: { ...checked.settings, ...options.sizes } },
      context,
      this.#platform(),
    );
  }

  /** The supervisor may replace it by an empty one. */
  get member(): ClusterNode {
    return this.supervisor.node.member;
  }

  get replica(): Replica {
    return this.member.replica;
  }

  get id(): NodeId {
    return this.member.localNode.openLog.raftId;
  }

  get isReady(): boolean {
    return this.supervisor.reportingNode.diagnostics.isReady;
  }

  get calls(): NodeCalls {
    const { near, time } = this.replica;
    return {
      watch: watchCall(this.supervisor.node.watches, defaultLimits, silentLogger),
      near: nearCall(near, silentLogger),
      ...nearReads(near, defaultLimits, () => time.nowMs()),
    };
  }

  /** Long updates that begin before this time of `clock` take until then. */
  slowWorkUntil(untilMs: number): void {
    this.#slowUntilMs = untilMs;
  }

  /** Gives the node a later term without a leader, as if it had started an election that reached no peer. */
  hearOfLaterTerm(from: NodeId): void {
    const term = this.replica.log.status().term + 1;
    const refusal = makeMessage(MessageType.preVoteResponse, this.id, { from, term, reject: true });
    this.#options.process.post(() => this.#receive(refusal));
  }

  /** Serves a connection of a Redis client. */
  accept(socket: Socket): void {
    this.supervisor.acceptRedisClient(socket);
  }

  /** Connects a Redis client without a socket, which takes less processor time. A subscriber needs `listener`. */
  connect(listener?: { hear(reply: RespReply): void; end(): void }): RespClient {
    const { server, clients } = this.#resp!.shared;
    const id = --this.#lastClientId;
    const client: RespClient = new RespClient({
      id,
      address: '',
      server,
      writer: new RespReplyWriter(),
      connectedAtMs: 0,
      access: 'admin',
      push: (reply) => {
        listener?.hear(reply);
        return true;
      },
      end: () => {
        server.subscriptions.deleteAll(client);
        if (clients.delete(id)) listener?.end();
      },
    });
    if (listener) clients.set(id, client);
    return client;
  }

  #platform(): Platform {
    const options = this.#options;
    const { process, openLog, storage, textFile, extendMachine } = options;
    const { clock, uptimeMs } = process;
    const random = new SeededRandom(options.pool.scheduler.below(2 ** 31));
    const defer = (run: () => void): void => process.defer(run);
    const deferWork = (run: () => void): void => {
      const leftMs = this.#slowUntilMs - clock.monotonicMs();
      if (leftMs > 0) clock.after(leftMs, run);
      else defer(run);
    };
    return {
      openLog,
      storage,
      textFile,
      extendMachine,
      // Small segments, so that the old changes of watches are removed in small steps.
      tuning: { raft: { clock, random, defer, ...options.raft }, uptimeMs, deferWork, watchSegmentBytes: 512 },
      newClusterId: () => options.clusterId ?? Array.from({ length: 16 }, () => random.below(16).toString(16)).join(''),
      makeGossip: () => new PoolAgent(options),
      connect: (replica, localNode) => {
        const links = linksOf(replica, options);
        this.#receive = links.receive;
        localNode.onGossip(links.attach);
        return links;
      },
      makePort: async (_, { resp }) => {
        this.#resp = resp;
        return {
          listen: async () => ({ port: rpcPort }),
          stats: () => sumOfPorts([]),
          close() {},
          destroyConnections() {},
        };
      },
      setLogAside: async (directory) => {
        options.setLogAside?.();
        return `${directory}/replaced`;
      },
      rescueAfterApplyError: (error) => error,
      rescueBeforeYielding: (error) => error,
      freeUnused: () => {},
      keepAlive: () => () => {},
    };
  }
}

function loggerOf(onLog: SimulatedNodeOptions['onLog'], onException: (error: Error) => void): Logger {
  const log = (fields: object, message: string): void => {
    onLog?.(message);
    // `InputGuard` names the source of the input, and the backup its task.
    if (('source' in fields || 'task' in fields) && 'err' in fields && fields.err instanceof Error)
      onException(fields.err);
  };
  return { debug: () => {}, info: log, warn: log, error: log };
}
