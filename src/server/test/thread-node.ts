import { connect, type Socket } from 'node:net';
import type { Logger } from '#base';
import { until } from '#testing';
import type { ServerOptions } from '../config/settings/options.ts';
import { Server } from '../node/server.ts';

export { noThreads } from '#testing';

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
