import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import type { TestContext } from 'node:test';
import { type Address, silentLogger, utf8 } from '#base';
import { ReplyReader, requestBytes } from '#protocol/commands';
import { InputGuard, LocalRelay, openSoloApis, SoloCache } from '#server/test';
import { HandClock, passUntil, turn } from '#testing';
import { parseEngine } from '../address.ts';
import { EngineLink } from '../engine-link.ts';
import { type ConnectionOptions, EngineConnection, type LaneKind } from '../wire/connection.ts';
import { type EngineArguments, EngineError, EngineLostError, type EngineReply } from '../wire/reply.ts';
import { textOf } from '../wire/topology.ts';

export const requestTimeoutMs = 1_000;
const host = 'engine';
const realOpen = EngineConnection.open;

/** A reply in which text stands for bytes. */
type PlainReply = EngineReply | string | readonly PlainReply[];
type SlotRange = readonly [first: number, last: number, owner: FakeServer];

function encode(reply: PlainReply): EngineReply {
  if (typeof reply === 'string') return utf8(reply);
  return Array.isArray(reply) ? reply.map(encode) : (reply as EngineReply);
}

/** One server of a `FakeEngine`. It replies to a command that it does not know with its port. */
export class FakeServer {
  readonly port: number;
  readonly connections: Set<FakeConnection> = new Set();
  /** The commands that are not part of discovery. */
  readonly received: string[] = [];
  role: 'master' | 'replica' | 'sentinel' = 'master';
  /** The primary that a replica follows, or that a Sentinel names. */
  primary: FakeServer | undefined;
  replicas: readonly FakeServer[] = [];
  /** The replication offset, or the epoch of a Sentinel or cluster member. */
  progress = 0;
  /** Set for a member of a cluster: its view of the slots. */
  slots: readonly SlotRange[] | undefined;
  /** The members of its cluster that own no slots. */
  emptyPrimaries: readonly FakeServer[] = [];
  runId: string;
  /** The node ID in a cluster. */
  id: string;
  isLoading = false;
  isDown = false;
  /** While this is pending, the server sends no replies. */
  stall: Promise<void> | undefined;
  /** Overrides the reply to a command, unless it returns undefined. */
  intercept: (line: string) => PlainReply | undefined = () => undefined;
  /** Set if the server stores data. */
  accept: ((socket: Socket) => void) | undefined;

  constructor(port: number) {
    this.port = port;
    this.runId = `run${port}`;
    this.id = `id${port}`;
  }

  disconnect(): void {
    for (const connection of [...this.connections]) connection.close();
  }

  crash(): void {
    this.isDown = true;
    this.disconnect();
  }

  /** Delays all replies until the returned function is called. */
  freeze(): () => void {
    let resume = (): void => {};
    this.stall = new Promise((resolve) => (resume = resolve));
    return resume;
  }

  /** Sends a message to the connections that have this subscription, such as `subscribe news`. */
  push(subscription: string, ...message: readonly string[]): void {
    for (const connection of this.connections)
      if (connection.subscriptions.has(subscription)) connection.onMessage(encode(message));
  }

  /** Returns undefined for a command that is not part of discovery. */
  describe(line: string): PlainReply | undefined {
    const { role, primary, progress, slots } = this;
    switch (line) {
      case 'HELLO 2':
        return ['mode', slots ? 'cluster' : role === 'sentinel' ? role : 'standalone', 'role', role];
      case 'ROLE':
        return primary
          ? [role, host, primary.port]
          : [role, progress, this.replicas.map(({ port }) => [host, `${port}`])];
      case 'SENTINEL MASTERS':
        return [['name', 'main', 'config-epoch', `${progress}`]];
      case 'SENTINEL GET-MASTER-ADDR-BY-NAME main':
        return [host, `${primary!.port}`];
      case 'CLUSTER SLOTS':
        return slots!.map(([first, last, owner]) => [
          first,
          last,
          ...[owner, ...owner.replicas].map(({ port, id }) => [host, port, id]),
        ]);
      case 'CLUSTER NODES':
        return [...slots!.map(([, , owner]) => owner), ...this.emptyPrimaries]
          .map(
            ({ id, port }) => `${id} 10.0.0.${port}:${port}@1000${port},${host},shard-id=0 master - 0 0 0 connected\n`,
          )
          .join('');
      case 'CLUSTER INFO':
        return `cluster_state:ok\r\ncluster_current_epoch:${progress}`;
      case 'INFO server':
        return `run_id:${this.runId}`;
      case 'PING':
        return this.isLoading ? new EngineError('LOADING the data') : 'PONG';
      default:
        return undefined;
    }
  }
}

class FakeConnection {
  readonly subscriptions: Set<string> = new Set();
  isOpen = true;
  isBehind = false;
  onMessage: (reply: EngineReply) => boolean = () => false;
  onClose: () => void = () => {};
  readonly #server: FakeServer;
  readonly #pending = new Set<(error: Error) => void>();
  readonly #runOnData: ((args: EngineArguments) => Promise<EngineReply>) | undefined;

  constructor(server: FakeServer, database: number) {
    this.#server = server;
    server.connections.add(this);
    this.#runOnData = server.accept && connectInMemory(server.accept);
    if (database !== 0) void this.#runOnData?.(['SELECT', `${database}`]);
  }

  send(commands: readonly EngineArguments[]): Promise<readonly EngineReply[]> {
    if (!this.isOpen) return Promise.reject(new EngineLostError('the connection is closed', /* wasSent */ false));
    return new Promise((resolve, reject) => {
      this.#pending.add(reject);
      Promise.all([this.#server.stall, ...commands.map((args) => this.#run(args))])
        .then(([, ...replies]) => resolve(replies))
        .finally(() => this.#pending.delete(reject));
    });
  }

  close(): void {
    if (!this.#server.connections.delete(this)) return;
    this.isOpen = false;
    for (const reject of this.#pending) reject(new EngineLostError('the connection was reset', /* wasSent */ true));
    queueMicrotask(() => this.onClose());
  }

  #run(args: EngineArguments): EngineReply | Promise<EngineReply> {
    const server = this.#server;
    const line = args.map((arg) => textOf(arg as EngineReply)).join(' ');
    const description = server.describe(line);
    if (description === undefined) server.received.push(line);
    const reply = server.intercept(line) ?? description;
    if (reply !== undefined) return encode(reply);
    if (/^[ps]?subscribe /.test(line)) this.subscriptions.add(line);
    if (/^[ps]?unsubscribe /.test(line)) this.subscriptions.delete(line.replace('unsub', 'sub'));
    return this.#runOnData?.(args) ?? server.port;
  }
}

function connectInMemory(accept: (socket: Socket) => void): (args: EngineArguments) => Promise<EngineReply> {
  const reader = new ReplyReader(Number.POSITIVE_INFINITY);
  const pending: ((reply: EngineReply) => void)[] = [];
  const socket = new Duplex({
    read() {},
    write(chunk: Buffer, _, done) {
      reader.push(Buffer.from(chunk));
      for (let reply = reader.next(); reply !== undefined; reply = reader.next()) pending.shift()!(reply);
      done();
    },
  });
  accept(Object.assign(socket, { setTimeout() {}, destroySoon: () => socket.destroy() }) as unknown as Socket);
  return (args) =>
    new Promise((resolve) => {
      pending.push(resolve);
      socket.push(requestBytes(args));
    });
}

/** Replaces the connections to an engine for the duration of a test. It uses no sockets and no real time. */
export class FakeEngine {
  readonly clock: HandClock = new HandClock();
  /** Their ports are 1, 2 and 3. They start as unrelated primaries. */
  readonly servers: readonly [FakeServer, FakeServer, FakeServer] = [
    new FakeServer(1),
    new FakeServer(2),
    new FakeServer(3),
  ];
  readonly #test: TestContext;

  constructor(test: TestContext) {
    this.#test = test;
    const open = async ({ port }: Address, { signal }: ConnectionOptions, { database = 0 }: Partial<LaneKind> = {}) => {
      const server = this.servers[port - 1]!;
      if (server.isDown || signal.aborted) throw new EngineLostError('connection refused', /* wasSent */ false);
      const connection = new FakeConnection(server, database);
      signal.addEventListener('abort', () => connection.close());
      return connection as unknown as EngineConnection;
    };
    // `test.mock` would leave the first replacement in place if a test creates several engines.
    EngineConnection.open = open;
    test.after(() => {
      EngineConnection.open = realOpen;
    });
  }

  /** Gives all servers the same view of a cluster. */
  assignSlots(...slots: readonly SlotRange[]): void {
    for (const server of this.servers) server.slots = slots;
  }

  /** Makes a server store data and run scripts, with dcache's own implementation of Redis. */
  async storeData(server: FakeServer): Promise<void> {
    const { clock } = this;
    const cache = new SoloCache({ maxBytes: 2 ** 26, eviction: 'none' }, clock, () => []);
    const status = () => ({ isReady: true, servers: [] }) as never;
    const apis = await openSoloApis({
      enabled: {},
      cache,
      clock,
      status,
      authorize: undefined,
      resp: { relay: new LocalRelay(new Set()) },
    });
    this.#test.after(() => apis.close());
    server.accept = apis.protocols.resp;
  }

  /** Returns a link that has not started discovery. */
  createLink(seeds: readonly FakeServer[], replicas = 0): EngineLink {
    const { clock } = this;
    const address = parseEngine(`redis://${seeds.map(({ port }) => `${host}:${port}`).join()}`);
    const tls = { caFile: undefined, certFile: undefined, keyFile: undefined };
    const options = { address, tls, replicas, requestTimeoutMs, clock, logger: silentLogger };
    const link = new EngineLink(options, new InputGuard(silentLogger, clock));
    this.#test.after(() => link.client.close());
    return link;
  }

  async connect(seeds: readonly FakeServer[], replicas = 0): Promise<EngineLink> {
    const link = this.createLink(seeds, replicas);
    await this.settle(link.client.discovery.start());
    return link;
  }

  /** Connects to the first server, which stores data. As a cluster, it owns all slots. */
  async connectToData(options?: { readonly isCluster: boolean }): Promise<EngineLink> {
    const [server] = this.servers;
    if (options?.isCluster) this.assignSlots([0, 16_383, server]);
    await this.storeData(server);
    return this.connect([server]);
  }

  /** Advances the clock in small steps. */
  async pass(ms: number): Promise<void> {
    await turn(1);
    const endMs = this.clock.monotonicMs() + ms;
    await passUntil(this.clock, 'the time has passed', () => this.clock.monotonicMs() >= endMs, { stepMs: 50 });
  }

  /** Advances the clock until the promise settles, and returns it. */
  async settle<Value>(promise: Promise<Value>): Promise<Value> {
    let isSettled = false;
    void Promise.allSettled([promise]).then(() => (isSettled = true));
    await turn(1);
    await passUntil(this.clock, 'the promise settles', () => isSettled, { stepMs: 50 });
    return promise;
  }
}

/** Runs a command whose arguments are separated by spaces. Returns its reply as text. */
export async function runLine(link: EngineLink, line: string, database = 0): Promise<string> {
  const reply = await link.write(undefined, line.split(' '), { database, version: 2 });
  return (Array.isArray(reply) ? reply : [reply]).map(textOf).join(' ');
}
