import { type EventEmitter, once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { createServer, type Server as NetServer, type Socket } from 'node:net';
import { Metadata, Server, ServerCredentials, type ServiceError, type sendUnaryData } from '@grpc/grpc-js';
import {
  adminService,
  cacheService,
  cacheServiceV1,
  type ErrorCode,
  errorMetadata,
  errorTable,
  grpcIdentity,
  grpcLeft,
  grpcServers,
  grpcTransferred,
  ReplyType,
  type ServerInfo,
  v1CloseSessionResponse,
  v1GetResponse,
  v1OpenSessionResponse,
  v1SetResponse,
} from '#protocol';

type SetRequest = ReturnType<typeof cacheServiceV1.set.requestDeserialize>;

/**
 * The behavior of a fake server for a call: answer it, refuse it with a code, break the connection, or never answer.
 */
export type Behaviour = 'answer' | 'break' | 'silence' | ErrorCode;

/** A server whose behavior the test controls. Records the calls. */
export class FakeServer {
  readonly name: string;
  readonly sets: SetRequest[] = [];
  /** Whether each write was marked as a repetition. */
  readonly repeatMarks: boolean[] = [];
  /** The limit for repetitions that it announces, or 0 for none. */
  repeatWindowMs = 0;
  readonly tokens: unknown[] = [];
  cluster = 'cluster';
  /** If set, `Identify` fails with this gRPC status, as at servers up to 0.6.0 and at other programs. Only then `Status` works. */
  identifyStatus: number | undefined;
  /** The token of each `Identify` and `Status`. */
  readonly identifyTokens: unknown[] = [];
  gets = 0;
  sessions = 0;
  transfers = 0;
  leaves = 0;
  /** The behavior for the next writes, in order. Further ones are answered. */
  readonly onSet: Behaviour[] = [];
  readonly onGet: Behaviour[] = [];
  readonly onOpen: Behaviour[] = [];
  readonly onTransfer: Behaviour[] = [];
  readonly onLeave: Behaviour[] = [];
  readonly onServers: Behaviour[] = [];
  /** Number of unanswered requests for the list of servers. */
  pendingServers = 0;
  /** The list of servers that it returns. */
  servers: ServerInfo[] = [];
  readonly #grpc = new Server();
  readonly #sockets = new Set<Socket>();
  readonly #net: NetServer;
  readonly #inject: (socket: Socket) => void;

  constructor(name: string, credentials: ServerCredentials = ServerCredentials.createInsecure()) {
    this.name = name;
    const injector = this.#grpc.createConnectionInjector(credentials);
    this.#inject = (socket) => injector.injectConnection(socket);
    this.#net = createServer((socket) => this.take(socket));
    this.#addAdmin();
    const unanswered = (_: unknown, callback: sendUnaryData<never>): void => callback({ code: 12 } as ServiceError);
    this.#grpc.addService(cacheService, {
      set: unanswered,
      get: unanswered,
      delete: unanswered,
      getServers: (call: EventEmitter, callback: sendUnaryData<unknown>) => {
        const behaviour = this.onServers.shift();
        if (behaviour === 'silence') {
          this.pendingServers++;
          call.once('cancelled', () => this.pendingServers--);
        }
        this.#behave(behaviour, callback, grpcServers(this.servers));
      },
    });
    this.#grpc.addService(cacheServiceV1, {
      get: (call: { metadata: Metadata }, callback: sendUnaryData<unknown>) => {
        this.gets++;
        this.tokens.push(call.metadata.get('authorization')[0]);
        this.#behave(this.onGet.shift(), callback, v1GetResponse(undefined, 0));
      },
      getMany: unanswered,
      set: (call: { request: SetRequest; metadata: Metadata }, callback: sendUnaryData<unknown>) => {
        this.sets.push(call.request);
        this.repeatMarks.push(call.metadata.get('dcache-repeat').length > 0);
        this.#behave(this.onSet.shift(), callback, v1SetResponse({ type: ReplyType.ok, revision: this.sets.length }));
      },
      setMany: unanswered,
      // Only fences arrive here, and their condition is never true.
      delete: (_: unknown, callback: sendUnaryData<unknown>) => this.#behave('precondition-failed', callback, {}),
      openSession: (_: unknown, callback: sendUnaryData<unknown>) => {
        this.sessions++;
        const reply = { type: ReplyType.ok, revision: this.sessions * 1_000, count: this.repeatWindowMs };
        this.#behave(this.onOpen.shift(), callback, v1OpenSessionResponse(reply, 1_000));
      },
      closeSession: (_: unknown, callback: sendUnaryData<unknown>) => callback(null, v1CloseSessionResponse()),
    });
  }

  /** Implements only the admin calls that tests use. */
  #addAdmin(): void {
    const { identify, status, transferLeadership, leave, snapshotRestore } = adminService;
    this.#grpc.addService(
      { identify, status, transferLeadership, leave, snapshotRestore },
      {
        snapshotRestore: (_: unknown, callback: sendUnaryData<unknown>) => this.#behave('unsupported', callback, {}),
        identify: (call: { metadata: Metadata }, callback: sendUnaryData<unknown>) => {
          this.identifyTokens.push(call.metadata.get('authorization')[0]);
          if (this.identifyStatus !== undefined) callback({ code: this.identifyStatus } as ServiceError);
          else callback(null, grpcIdentity({ id: this.name, cluster: this.cluster }));
        },
        status: (call: { metadata: Metadata }, callback: sendUnaryData<unknown>) => {
          if (this.identifyStatus === undefined) return callback({ code: 12 } as ServiceError);
          this.identifyTokens.push(call.metadata.get('authorization')[0]);
          const empty = status.responseDeserialize(Buffer.alloc(0));
          callback(null, { ...empty, id: this.name, cluster: this.cluster });
        },
        transferLeadership: (_: unknown, callback: sendUnaryData<unknown>) => {
          this.transfers++;
          this.#behave(this.onTransfer.shift(), callback, grpcTransferred(this.name));
        },
        leave: (_: unknown, callback: sendUnaryData<unknown>) => {
          this.leaves++;
          this.#behave(this.onLeave.shift(), callback, grpcLeft());
        },
      },
    );
  }

  async start(): Promise<this> {
    await new Promise<void>((resolve) => this.#net.listen(0, '127.0.0.1', resolve));
    return this;
  }

  /** Serves a connection that the test has accepted itself. */
  take(socket: Socket): void {
    this.#sockets.add(socket);
    socket.on('close', () => this.#sockets.delete(socket));
    socket.on('error', () => {});
    this.#inject(socket);
  }

  get address(): string {
    return `127.0.0.1:${(this.#net.address() as AddressInfo).port}`;
  }

  /** Resolves with the next connection. */
  async nextConnection(): Promise<Socket> {
    const [socket] = (await once(this.#net, 'connection')) as [Socket];
    return socket;
  }

  /** Number of open connections. */
  get connections(): number {
    return this.#sockets.size;
  }

  info(isLeader = false): ServerInfo {
    return { id: this.name, rpcAddr: this.address, isLeader, voteStatus: 'Voter' };
  }

  async stop(): Promise<void> {
    this.breakAll();
    this.#grpc.forceShutdown();
    await new Promise((resolve) => this.#net.close(resolve));
  }

  breakAll(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  #behave(behaviour: Behaviour = 'answer', callback: sendUnaryData<unknown>, response: object): void {
    if (behaviour === 'answer') callback(null, response);
    else if (behaviour === 'break') this.breakAll();
    else if (behaviour !== 'silence') {
      const metadata = new Metadata();
      metadata.set(errorMetadata, behaviour);
      callback({ code: errorTable[behaviour].grpc, details: behaviour, metadata } as ServiceError);
    }
  }
}
