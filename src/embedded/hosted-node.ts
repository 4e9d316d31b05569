import { randomUUID } from 'node:crypto';
import { rmSync } from 'node:fs';
import { realpath } from 'node:fs/promises';
import type { Socket } from 'node:net';
import { resolve } from 'node:path';
import type { Owner } from '#base/data-directory';
import { proofOf, registerNode } from '#base/local-nodes';
import type { Server } from '#server/embedding/worker';
import type { ClientListener } from './client-listener.ts';
import { type LocalPort, openLocalPort } from './local-port.ts';
import type { EventFeed } from './node-events.ts';
import { queryHandlerOf } from './queries.ts';
import type { ResolvedOptions } from './resolved-options.ts';

/** Timeout for a connection that sends no request, in milliseconds. */
const idleTimeoutMs = 5_000;

/** The client addresses and the query port, under the names that they have in the owner file. */
export type HostedPorts = Pick<Owner, 'address' | 'questions' | 'passwordPort'>;

/**
 * Makes this process's node available to other processes and to `dcache-client` (docs/design/embedded.md#local-access).
 *
 * One loopback port accepts their clients. A second port reads a line `KEY QUERY` from each connection:
 * - `status`, `metrics`: returns that text.
 * - `open PORT HOST`: opens another process's fixed port, and returns an error message or an empty string.
 * - `tls ONLY NAME...`: adds another process's `tlsOnly` and `tlsNames`.
 * - `http`: enables HTTP on the client ports.
 * - `ui`: returns a loopback address that serves HTTP.
 * - `password`: returns the generated password, or an empty string.
 * - `events SINCE`: streams events (see `EventFeed`).
 */
export class HostedNode {
  readonly #server: Server;
  readonly #listener: ClientListener;
  readonly #events: EventFeed;
  /** Undefined unless the node has a generated password. */
  readonly #password: string | undefined;
  /** A random token that authenticates queries. */
  readonly #queryKey = randomUUID();
  readonly #ports: LocalPort[] = [];
  #uiPort: Promise<LocalPort> | undefined;
  #servesHttp = false;
  /** The registry file that lets `dcache-client` find the node. */
  #registryPath: string | undefined;

  constructor(server: Server, listener: ClientListener, events: EventFeed, password: string | undefined) {
    this.#password = password;
    this.#server = server;
    this.#listener = listener;
    this.#events = events;
  }

  /** Passes a client connection to the node. */
  readonly accept = (socket: Socket): void => this.#server.acceptRedisClient(socket, this.#servesHttp);

  /** Opens the client port and the query port, and registers the node so that `dcache-client` can find it. */
  async open({ secret, otherSecrets, dataDir, backup }: ResolvedOptions, clientPort: number): Promise<HostedPorts> {
    const { address, port: relayPort } = await this.#openPort(this.accept);
    const passwordPort = this.#password === undefined ? undefined : relayPort;
    const { port } = await this.#openPort((socket) => this.#readQuery(socket));
    const ports = { address, passwordPort, questions: { port, key: this.#queryKey } };
    const acceptedSecrets = secret === undefined ? [] : [secret, ...otherSecrets];
    this.#registryPath = await registerNode({
      ...ports,
      pid: process.pid,
      // `dcache-client servers` and the error `not-leader` name a node by its RPC address.
      otherAddresses: [`127.0.0.1:${clientPort}`, this.#server.rpcAddr],
      // The working directory may have been deleted.
      cwd: await realpath('.').catch(() => ''),
      dataDir: dataDir && resolve(dataDir),
      backup,
      // These let a client verify that the node knows its secret, without revealing the secret.
      proofs: acceptedSecrets.map((acceptedSecret) => proofOf(acceptedSecret, ports)),
    });
    return ports;
  }

  /** Stops accepting connections. */
  close(): void {
    for (const port of this.#ports) port.close();
  }

  /** Closes all connections and unregisters the node. */
  destroy(): void {
    for (const port of this.#ports) port.destroy();
    try {
      if (this.#registryPath) rmSync(this.#registryPath);
    } catch {
      // A leftover file is harmless, because clients ignore nodes that do not respond.
    }
  }

  async #openPort(accept: (socket: Socket) => void): Promise<LocalPort> {
    const port = await openLocalPort(accept);
    this.#ports.push(port);
    return port;
  }

  #readQuery(socket: Socket): void {
    socket.setTimeout(idleTimeoutMs, () => socket.destroy()).resume();
    socket.once('data', (line) => {
      const [key, query, ...args] = String(line).trimEnd().split(' ');
      if (key !== this.#queryKey) socket.destroy();
      else if (query === 'events') this.#events.subscribe(socket.setTimeout(0), Number(args[0]));
      else
        this.#handleQuery(query, args).then(
          (body) => socket.end(JSON.stringify(body)),
          () => socket.destroy(),
        );
    });
  }

  /** Runs any query except `events`, and returns its text. `#readQuery` sends that text as a JSON string. */
  async #handleQuery(query: string | undefined, args: readonly string[]): Promise<string> {
    switch (query) {
      case 'status':
      case 'metrics':
        return queryHandlerOf(this.#server)(query);
      case 'open':
        return this.#listener.open(Number(args[0]), args[1]).then(
          () => '',
          (error: Error) => error.message,
        );
      case 'tls':
        this.#listener.acceptTls({ tlsOnly: args[0] === 'true', tlsNames: args.slice(1) });
        return '';
      case 'password':
        return this.#password ?? '';
      case 'http':
        this.#servesHttp = true;
        return '';
      case 'ui':
        this.#uiPort ??= this.#openPort((socket) => this.#server.acceptRedisClient(socket, /* servesHttp */ true));
        return (await this.#uiPort).address;
      default:
        throw new Error('unknown request, probably from a newer version');
    }
  }
}
