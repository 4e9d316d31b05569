import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { mock } from 'node:test';
import type { Logger } from '@dcache/base';
import { until } from '@dcache/testing';
import { DemandPort } from '#src/io/demand-port.js';
import { LoadMeter, type MeasuredLoad, thisMachine } from '#src/io/load-meter.js';
import { canTransferSockets } from '#src/io/thread-port.js';
import { Server } from '#src/server.js';
import type { ServerOptions } from '#src/settings/options.js';

const [major = 0, minor = 0] = process.versions.node.split('.').map(Number);
const hasReusePort = major > 23 || (major === 23 && minor > 0) || (major === 22 && minor >= 12);
export const noThreads: string | false = !hasReusePort && 'I/O threads need Node.js 22.12, 23.1 or later';
export const noTransfer: string | false = !canTransferSockets() && 'this Node.js cannot give sockets to threads';

/** Starts a node. Its I/O threads serve always, unless `options` has another mode. */
export async function started(options: Partial<ServerOptions>, logger?: Logger): Promise<Server> {
  const server = new Server(
    {
      id: `node${Math.random()}`,
      addr: '127.0.0.1:0',
      rpcPort: 0,
      bootstrap: true,
      resp: true,
      http: true,
      grpc: true,
      ioThreadsMode: 'always',
      ...options,
    },
    logger ? { logger } : {},
  );
  await server.start();
  await until('the node leads', () => server.isReady);
  return server;
}

/** The value of a metric with its labels, or 0. */
export async function metricOf(server: Server, name: string): Promise<number> {
  const line = (await server.metrics()).text.split('\n').find((one) => one.startsWith(`${name} `));
  return Number(line?.slice(name.length) ?? 0);
}

/** A machine with three cores, whose load the test sets. Call `end` afterwards. */
export class SmallMachine {
  /** While true, each measurement has more requests a second than the one before. */
  isSaturated = true;
  /** The threads after which no core is free. */
  #wantedThreads = Number.POSITIVE_INFINITY;
  /** The number of requests that the last measurement was given. */
  requests = 0;
  #rate = 1;
  readonly #ports: DemandPort[] = [];
  readonly #mocks: readonly { readonly mock: { restore(): void } }[];

  constructor() {
    const { listen } = DemandPort.prototype;
    const ports = this.#ports;
    this.#mocks = [
      mock.method(thisMachine, 'cores', () => 3),
      mock.method(DemandPort.prototype, 'listen', function (this: DemandPort, host: string, port: number) {
        ports.push(this);
        return listen.call(this, host, port);
      }),
      mock.method(LoadMeter.prototype, 'measure', (requests: number): MeasuredLoad => {
        this.requests = requests;
        this.#rate = this.isSaturated ? this.#rate * 2 + 1 : 0;
        const busy = Number(this.isSaturated);
        const freeCores = Number(ports.some((port) => port.stats().threads!.serving < this.#wantedThreads));
        return { mainBusy: busy, ownCores: 2 * busy, freeCores, requestsPerSecond: this.#rate };
      }),
    ];
  }

  /** Lets all nodes decide until a condition holds. */
  async decideUntil(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
    await until(what, async () => {
      await this.decide();
      return holds();
    });
  }

  /** Lets all nodes decide about their threads once. */
  async decide(): Promise<void> {
    await Promise.all(this.#ports.map((port) => port.decide()));
  }

  /** Lets a node decide until this number of threads gets connections. */
  async serveWith(server: Server, threads: number): Promise<void> {
    this.#wantedThreads = threads;
    // A thread is added only if the one before it has a client.
    const wires: Wire[] = [];
    await this.decideUntil(`${threads} threads serve`, async () => {
      const serving = await metricOf(server, 'dcache_io_threads_serving');
      if (serving > 0 && serving < threads) {
        const wire = new Wire(portOf(server));
        wires.push(wire);
        wire.socket.write(command('PING'));
        await once(wire.socket, 'data');
      }
      return serving === threads;
    });
    for (const wire of wires) wire.close();
  }

  end(): void {
    for (const one of this.#mocks) one.mock.restore();
  }
}

export const portOf = (server: Server): number => Number(server.rpcAddr.split(':').at(-1));

export function command(...args: readonly (string | Buffer)[]): Buffer {
  const parts = args.flatMap((arg) => [
    Buffer.from(`$${Buffer.byteLength(arg)}\r\n`),
    Buffer.from(arg),
    Buffer.from('\r\n'),
  ]);
  return Buffer.concat([Buffer.from(`*${args.length}\r\n`), ...parts]);
}

/** One RESP connection. */
export class Wire {
  readonly socket: Socket;
  #text = '';
  #count = 0;

  constructor(port: number) {
    this.socket = connect(port, '127.0.0.1');
    this.socket.setEncoding('latin1').on('data', (text: string) => {
      this.#text += text;
    });
  }

  /** Sends bytes in the given parts, and returns all replies. */
  async send(...parts: readonly Buffer[]): Promise<string> {
    const last = `last-${this.#count++}`;
    for (const part of parts) {
      this.socket.write(part);
      // The parts must arrive one after the other.
      await new Promise((resolve) => setImmediate(resolve));
    }
    this.socket.write(command('ECHO', last));
    const end = `$${last.length}\r\n${last}\r\n`;
    await until(`${last} is answered`, () => this.#text.endsWith(end) || this.socket.destroyed);
    const replies = this.#text.slice(0, -end.length);
    this.#text = '';
    return replies;
  }

  close(): void {
    this.socket.destroy();
  }
}

/** A connection that an I/O thread has. */
export async function threadWire(server: Server): Promise<Wire> {
  const clients = async (): Promise<number> =>
    (await metricOf(server, 'dcache_thread_clients{thread="1"}')) +
    (await metricOf(server, 'dcache_thread_clients{thread="2"}'));
  return until('a thread gets a connection', async () => {
    const before = await clients();
    const wire = new Wire(portOf(server));
    await wire.send();
    if ((await clients()) > before) return wire;
    wire.close();
    return undefined;
  });
}
