import type { Socket } from 'node:net';
import { fromUtf8 } from '#base';
import { type Answer, GrpcServer, type UnaryCall } from '#grpc';
import { ask } from '../platform/ask.ts';
import { VirtualProcess } from '../platform/process.ts';
import { ScriptedCluster, type ScriptedMember } from '../scripted/cluster.ts';
import { callPath, GrpcClient, type ModelClient, RedisClient } from './clients.ts';
import { connect } from './link.ts';

export type Protocol = 'redis' | 'grpc';

export interface SiteOptions {
  readonly seed: number;
  /** The CPU time for applying one write, in milliseconds. */
  readonly writeMs: number;
  readonly valueBytes: number;
  /** The one-way delay between the clients and the nodes. */
  readonly linkMs: number;
  /** With 0, the cluster is in memory. The disks become this slow only after `warmUpMs`. */
  readonly syncMs: number;
}

/** A finished request of a load. */
export interface Outcome {
  readonly sentAtMs: number;
  readonly latencyMs: number;
  readonly hasSucceeded: boolean;
}

/** In this time, the first writes open the sessions of the nodes, which takes several syncs. */
const warmUpMs = 500;
/** The approximate size of a command apart from its value. */
const overheadBytes = 30;

/**
 * Three complete nodes whose work takes virtual CPU time, and their clients. Applying a write costs `writeMs` on each
 * node. Each log entry, and each read or write of a client's socket, costs as much again, and each line of a reply half.
 */
export class Site {
  readonly cluster: ScriptedCluster;
  readonly options: SiteOptions;
  readonly clients: ModelClient[] = [];
  readonly outcomes: Outcome[] = [];
  unfinishedCount = 0;
  readonly value: string;
  readonly #application: VirtualProcess;
  readonly #grpcServers = new Map<ScriptedMember, GrpcServer>();

  constructor(options: SiteOptions) {
    const { seed, syncMs, valueBytes, writeMs } = options;
    this.options = options;
    this.value = 'v'.repeat(valueBytes);
    const entryMs = (bytes: number): number => writeMs * (1 + bytes / (overheadBytes + valueBytes));
    this.cluster = new ScriptedCluster({
      seed,
      hopMs: 0.2,
      syncMs: Math.min(1, syncMs),
      entryMs,
      segmentBytes: 2 ** 24,
      timeLimitMs: 300_000,
    });
    this.#application = new VirtualProcess(this.cluster.scheduler, 1, 0);
  }

  get nowMs(): number {
    return this.cluster.scheduler.nowMs;
  }

  get timeouts(): number {
    return this.clients.reduce((sum, { timeouts }) => sum + timeouts, 0);
  }

  run<Result>(script: () => Promise<Result>): Promise<Result> {
    return this.cluster.run(() => {
      this.cluster.scheduler.after(warmUpMs, () => {
        for (const member of this.cluster.members) member.syncMs = this.options.syncMs;
      });
      return script();
    });
  }

  connect(member: ScriptedMember, protocol: Protocol): Socket {
    const { linkMs, writeMs } = this.options;
    const { process } = member;
    const charge = (written?: Buffer): void =>
      process.spend(writeMs * (1 + (written?.toString('latin1').split('\r\n').length ?? 0) / 2));
    const [client, server] = connect(
      this.cluster.scheduler,
      { process: this.#application },
      { process, charge },
      linkMs,
    );
    process.post(() => (protocol === 'redis' ? member.node : this.#grpcServerOf(member)).accept(server));
    return client.on('error', () => {});
  }

  openClient(member: ScriptedMember, protocol: Protocol, timeoutMs: number): ModelClient {
    const options = { clock: this.#application.clock, timeoutMs, connect: () => this.connect(member, protocol) };
    const client = protocol === 'redis' ? new RedisClient(options) : new GrpcClient(options);
    this.clients.push(client);
    return client;
  }

  /** Sends requests through random `clients` for `durationMs`, without waiting for replies. */
  async load(
    clients: readonly ModelClient[],
    perSecond: number,
    writeShare: number,
    durationMs: number,
  ): Promise<void> {
    const { scheduler } = this.cluster;
    const startMs = this.nowMs;
    for (let count = 0; this.nowMs < startMs + durationMs; await this.cluster.sleep(50))
      for (const sentAtMs = this.nowMs; count < (perSecond * (sentAtMs - startMs)) / 1_000; count++) {
        const value = scheduler.chance(writeShare) ? this.value : undefined;
        this.unfinishedCount++;
        void scheduler
          .pick(clients)
          .send(`key:${scheduler.below(100)}`, value)
          .then((hasSucceeded) => {
            this.unfinishedCount--;
            this.outcomes.push({ sentAtMs, latencyMs: this.nowMs - sentAtMs, hasSucceeded });
          });
      }
  }

  /** The real gRPC server, with one method that runs a Redis command on the node. */
  #grpcServerOf(member: ScriptedMember): GrpcServer {
    return this.#grpcServers.getOrInsertComputed(member, ({ node, process }) => {
      const server = new GrpcServer({ clock: process.clock });
      const call = {
        path: callPath,
        requestStream: false,
        responseStream: false,
        requestDeserialize: fromUtf8,
        responseSerialize: (bytes: Buffer) => bytes,
      };
      const handle = ({ request }: UnaryCall, answer: Answer): void => {
        const args = (request as string).split(' ');
        process.spend(this.options.writeMs);
        ask(node.connect(), args.length > 1 ? 'set' : 'get', ...args).then(
          () => answer(null, Buffer.alloc(0)),
          ({ message }: Error) => answer({ code: 14, details: message }),
        );
      };
      server.addService({ call }, { call: handle });
      return server;
    });
  }
}
