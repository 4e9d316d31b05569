import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { formatAddress, type Logger, pause, StartError, settingName, systemClock } from '#base';
import { ClientTls, isFromThisMachine } from '#server/embedding/worker';
import type { TlsOptions } from './tls-options.ts';

/** The maximum number of connections that can be waiting for a node to become available. */
const maxQueuedSockets = 1_024;
/**
 * At this limit, connections from other machines are rejected, so that a client that leaks connections cannot exhaust
 * the file descriptors of this process. Local connections are still accepted.
 */
const maxConnections = 10_000;
const drainPollMs = 10;
/** How long to retry a fixed port that is in use, because a restarted process can overlap with its predecessor. */
const portRetryTimeoutMs = 2_000;
const portRetryIntervalMs = 50;
/** Idle time before TCP keepalive probes start. */
const keepAliveMs = 30_000;
const loopback = '127.0.0.1';
/** Listening on one of these addresses also covers the loopback interface. */
const wildcards = ['0.0.0.0', '::'];

/**
 * Listens on the client ports, terminates TLS, and passes each connection to the function set by `routeTo`. Connections
 * are queued while no node is available.
 *
 * A process keeps its automatically assigned port when another process takes over the node. The process that hosts the
 * node opens all fixed ports, including those of other processes that share its data directory.
 */
export class ClientListener {
  /** Keyed by the requested address, whose port may be 0. */
  readonly #servers = new Map<string, Server>();
  readonly #sockets = new Set<Socket>();
  readonly #queuedSockets = new Set<Socket>();
  #serve: ((socket: Socket) => void) | undefined;
  /** The port to try first when port 0 is requested. If it is unavailable, the system assigns one. */
  preferredPort = 0;
  /** The port that this process's own clients use. */
  #ownPort: number | undefined;
  /** Aborted by `close`, so that a port that is still being opened does not stay open. */
  #closing = new AbortController();
  readonly #secret: string | undefined;
  readonly #logger: Logger;
  #tls: ClientTls | undefined;

  constructor(secret: string | undefined, logger: Logger) {
    this.#secret = secret;
    this.#logger = logger;
  }

  get requiresTls(): boolean {
    return this.#tls?.isRequired ?? false;
  }

  /** Enables TLS on all ports. The options of all processes that share a data directory are merged. */
  acceptTls({ tlsNames, tlsOnly }: TlsOptions): void {
    if (tlsNames.length === 0 || this.#secret === undefined) return;
    this.#tls ??= new ClientTls(this.#secret, this.#logger, (socket) => this.#serveOrQueue(socket));
    this.#tls.addNames(tlsNames);
    this.#tls.isRequired ||= tlsOnly;
  }

  /**
   * Listens on `host` and on the loopback interface, unless already listening, and returns the port. If `port` is 0,
   * the system assigns one. The first call must be for this process's own port.
   */
  async open(port: number, host: string = loopback): Promise<number> {
    const { signal } = this.#closing;
    const { address } = await lookup(host).catch((error: Error) => {
      throw new StartError(
        'address',
        `cannot use ${settingName('host')} ${host}: ${error.message}; specify an address of this machine`,
      );
    });
    // A loopback listener on the same port would conflict with the wildcard address.
    if (wildcards.includes(address)) this.#closePort(formatAddress(loopback, port));
    // Listen on loopback even after a failure, because other processes' clients may use the address that was just
    // closed.
    const boundPort = await this.#listen(address, port, signal).finally(() =>
      this.#listen(loopback, port, signal, /* waitMs */ 0),
    );
    this.#ownPort ??= boundPort;
    return boundPort;
  }

  /**
   * Listens on an address unless an existing server covers it, and returns the port. Retries for `waitMs` while the
   * address is in use. After a successful bind, the loop's next iteration finds the new server and returns.
   */
  async #listen(host: string, port: number, signal: AbortSignal, waitMs = portRetryTimeoutMs): Promise<number> {
    const address = formatAddress(host, port);
    const deadlineMs = systemClock.monotonicMs() + waitMs;
    const options = { noDelay: true, allowHalfOpen: true, pauseOnConnect: true };
    for (;;) {
      const existingServer = [host, ...wildcards]
        .map((candidate) => this.#servers.get(formatAddress(candidate, port)))
        .find(Boolean);
      if (existingServer) return (existingServer.address() as AddressInfo).port;
      // Another process can ask for the port that the system has chosen for this process.
      if (host === loopback && port === this.#ownPort && this.#servers.has(formatAddress(loopback, 0))) return port;
      signal.throwIfAborted();
      const server = createServer(options, (socket) => this.#accept(socket));
      try {
        await once(server.listen({ host, port: port || this.preferredPort, exclusive: true }), 'listening');
        // `close` cannot see a server that is still binding, so close it here. The next iteration then throws.
        if (signal.aborted) server.close();
        else this.#servers.set(address, server);
      } catch (error) {
        if (port === 0 && this.preferredPort !== 0) {
          // The preferred port is unavailable, so let the system choose.
          this.preferredPort = 0;
          continue;
        }
        const { code, message } = error as NodeJS.ErrnoException;
        if (code === 'EADDRNOTAVAIL')
          throw new StartError(
            'bind-failed',
            `${settingName('host')} ${host} is not an address of this machine; use 0.0.0.0 for all interfaces`,
          );
        if (code !== 'EADDRINUSE')
          throw new StartError(
            'bind-failed',
            `cannot use port ${port}: ${message}; choose another port, 1024 or higher`,
          );
        const inUseMessage = `${address} (${settingName('port')}) is in use; stop the program that is using it, or choose another port`;
        if (systemClock.monotonicMs() >= deadlineMs) throw new StartError('address-in-use', inUseMessage);
        await pause(systemClock, portRetryIntervalMs);
      }
    }
  }

  #accept(socket: Socket): void {
    socket.on('error', () => socket.destroy());
    if (this.#sockets.size >= maxConnections && !isFromThisMachine(socket)) {
      socket.end('-ERR max number of clients reached\r\n').destroySoon();
      return;
    }
    this.#sockets.add(socket.setKeepAlive(true, keepAliveMs));
    socket.once('close', () => this.#sockets.delete(socket));
    if (this.#tls) this.#tls.accept(socket);
    else this.#serveOrQueue(socket);
  }

  #serveOrQueue(socket: Socket): void {
    if (this.#serve) this.#serve(socket);
    else if (this.#queuedSockets.size < maxQueuedSockets)
      this.#queuedSockets.add(socket.once('close', () => this.#queuedSockets.delete(socket)));
    else socket.destroy();
  }

  /** Stops listening on an address. Existing connections stay open. */
  #closePort(address: string): void {
    this.#servers.get(address)?.close();
    this.#servers.delete(address);
  }

  /** Passes waiting and new connections to `serve`. If `serve` is undefined, new connections are queued. */
  routeTo(serve: ((socket: Socket) => void) | undefined): void {
    this.#serve = serve;
    if (!serve) return;
    for (const socket of this.#queuedSockets) serve(socket);
    this.#queuedSockets.clear();
  }

  /**
   * Resolves once this process's clients have disconnected, or after `timeoutMs`. Clients of other processes are
   * ignored, because they have no reason to disconnect.
   */
  async drain(timeoutMs: number): Promise<void> {
    const deadlineMs = systemClock.monotonicMs() + timeoutMs;
    const isOwn = (socket: Socket): boolean => socket.localPort === this.#ownPort && isFromThisMachine(socket);
    while ([...this.#sockets].some(isOwn) && systemClock.monotonicMs() < deadlineMs)
      await pause(systemClock, drainPollMs);
  }

  /** Closes all ports and connections. The listener can be opened again afterward. */
  close(): void {
    this.#closing.abort();
    this.#closing = new AbortController();
    for (const address of this.#servers.keys()) this.#closePort(address);
    for (const socket of this.#sockets) socket.destroy();
  }
}
