import { createSocket, type Socket as UdpSocket } from 'node:dgram';
import { type AddressInfo, createConnection, createServer, type Server, type Socket } from 'node:net';
import type { Clock } from '#base';
import { formatAddress, parseAddress } from './core/address.ts';
import type { Endpoint } from './core/message.ts';
import { type JoinReason, SerfError } from './errors.ts';
import { describeEndpoint } from './host.ts';
import type { GuestProtocol } from './options.ts';
import { MismatchError, WireError } from './wire/msgpack.ts';
import type { PacketOptions } from './wire/packet.ts';
import { encodeRejection, encodeStream, type StreamMessage, StreamReader } from './wire/stream.ts';

export interface TransportSetup extends PacketOptions {
  readonly compress: boolean;
  readonly streamTimeoutMs: number;
  readonly guest: GuestProtocol | undefined;
  readonly clock: Clock;
  readonly onPacket: (from: Endpoint, bytes: Uint8Array) => void;
  /** Responds to a message on a stream. Returns the encoded response, or undefined for none. */
  readonly onStream: (message: StreamMessage, socket: Socket) => Uint8Array | undefined;
  readonly onFault: (where: 'packet' | 'stream', error: Error) => void;
}

/** Maximum number of concurrent incoming streams. Further ones are closed, as in memberlist. */
const maxInboundStreams = 128;
/** Maximum size of the data in all incoming streams, and in one stream. */
const maxInboundBytes = 64 * 1024 * 1024;
const maxStreamBytes = 24 * 1024 * 1024;
/** Number of attempts to find a port that is free for UDP and TCP. */
const bindAttempts = 16;
const receiveBufferBytes = 2 * 1024 * 1024;

/**
 * Sends and receives packets over UDP, and messages over TCP on the same port. A TCP stream has one message in each
 * direction. An incoming connection of the guest protocol, which shares the port, is handed over to that protocol.
 */
export class Transport {
  readonly #setup: TransportSetup;
  /** The first socket has the announced address. A second one of the other address family may follow. */
  readonly #udpSockets: { readonly socket: UdpSocket; readonly isV6: boolean }[] = [];
  readonly #tcpServers: Server[] = [];
  readonly #streams = new Set<Socket>();
  #inboundStreamCount = 0;
  #inboundBytes = 0;
  /** Number of received packets. The driver uses it to detect whether more are waiting. */
  receivedPacketCount = 0;

  constructor(setup: TransportSetup) {
    this.#setup = setup;
  }

  /** Binds UDP and TCP on all addresses, and returns the common port. Closes all sockets if it fails. */
  async bind(hosts: readonly string[], port: number): Promise<number> {
    for (let attempt = 1; ; attempt++) {
      try {
        let boundPort = port;
        for (const host of hosts) boundPort = await this.#bindBoth(host, boundPort);
        return boundPort;
      } catch (error) {
        await this.close();
        // With port 0, the free TCP port may be in use for UDP, so try another one. A fixed port will not become free.
        if (port !== 0 || attempt >= bindAttempts) throw error;
      }
    }
  }

  async #bindBoth(host: string, port: number): Promise<number> {
    const server = await this.#listen(host, port);
    this.#tcpServers.push(server);
    const boundPort = (server.address() as AddressInfo).port;
    this.#udpSockets.push({ socket: await this.#bindUdp(host, boundPort), isV6: host.includes(':') });
    return boundPort;
  }

  /** Sends a UDP packet, preferably from a socket of the recipient's address family. */
  send(to: Endpoint, bytes: Uint8Array): void {
    const address = formatAddress(to.addr);
    const isV6 = address.includes(':');
    const from = this.#udpSockets.find((udp) => udp.isV6 === isV6) ?? this.#udpSockets[0];
    // An IPv6 socket reaches IPv4 members at IPv4-mapped addresses.
    const host = from?.isV6 && !isV6 ? `::ffff:${address}` : address;
    from?.socket.send(bytes, to.port, host, (error) => {
      if (error !== null) this.#setup.onFault('packet', error);
    });
  }

  /**
   * Sends a message over a new stream and returns the response. If `message` is a function, it is called once the
   * stream is connected. Rejects with a `SerfError`, or with the reason of `signal`.
   */
  exchange(
    to: Endpoint,
    message: Uint8Array | ((connected: Socket) => Uint8Array),
    timeoutMs: number,
    signal?: AbortSignal,
  ): Promise<StreamMessage> {
    return new Promise((resolve, reject) => {
      const address = describeEndpoint(to);
      const socket = createConnection({ host: formatAddress(to.addr), port: to.port, noDelay: true });
      this.#streams.add(socket);
      const reader = new StreamReader(this.#setup, maxStreamBytes, 'response');
      const settle = (finish: () => void): void => {
        cancelTimeout();
        signal?.removeEventListener('abort', onAbort);
        this.#streams.delete(socket);
        socket.destroy();
        finish();
      };
      const fail = (error: Error): void => settle(() => reject(error));
      const cancelTimeout = this.#setup.clock.after(timeoutMs, () =>
        fail(new SerfError('timeout', `${address} did not respond within ${timeoutMs} ms`, { reason: 'no-answer' })),
      );
      const onAbort = (): void => fail(signal!.reason as Error);
      if (signal?.aborted) return onAbort();
      signal?.addEventListener('abort', onAbort, { once: true });
      socket.on('connect', () =>
        socket.write(encodeStream(typeof message === 'function' ? message(socket) : message, this.#setup, 'request')),
      );
      // Node's message may already end with the address.
      socket.on('error', (cause) =>
        fail(
          new SerfError('refused', `${address}: ${cause.message.replace(` ${address}`, '')}`, {
            cause,
            reason: socketReason(cause),
          }),
        ),
      );
      socket.on('close', () =>
        fail(new SerfError('refused', `${address} closed the stream without a response`, { reason: 'closed' })),
      );
      socket.on('data', (chunk: Buffer) => {
        try {
          const response = reader.push(chunk);
          if (response === undefined) return;
          if (response.type === 'error')
            fail(
              new SerfError('refused', `${address} rejected the request: ${response.error}`, {
                reason: rejectionReason(response.error),
              }),
            );
          else settle(() => resolve(response));
        } catch (cause) {
          fail(
            new SerfError('protocol', `${address} sent an invalid response: ${(cause as Error).message}`, {
              cause,
              reason: cause instanceof MismatchError ? cause.reason : undefined,
            }),
          );
        }
      });
    });
  }

  async close(): Promise<void> {
    for (const socket of this.#streams) socket.destroy();
    for (const { socket } of this.#udpSockets.splice(0))
      await new Promise<void>((resolve) => socket.close(() => resolve()));
    // This frees the port immediately. Do not wait for the `close` event, which also waits for the guest protocol's
    // connections.
    for (const server of this.#tcpServers.splice(0)) server.close();
  }

  #listen(host: string, port: number): Promise<Server> {
    return new Promise((resolve, reject) => {
      const server = createServer({ noDelay: true }, (socket) => this.#accept(socket));
      server.once('error', (cause) => reject(bindError('TCP', host, port, cause)));
      server.listen({ host, port, exclusive: true }, () => {
        server.removeAllListeners('error');
        server.on('error', (error) => this.#setup.onFault('stream', error));
        resolve(server);
      });
    });
  }

  #bindUdp(host: string, port: number): Promise<UdpSocket> {
    return new Promise((resolve, reject) => {
      const socket = createSocket(host.includes(':') ? 'udp6' : 'udp4');
      socket.once('error', (cause) => reject(bindError('UDP', host, port, cause)));
      socket.bind({ address: host, port, exclusive: true }, () => {
        socket.removeAllListeners('error');
        socket.on('error', (error) => this.#setup.onFault('packet', error));
        try {
          socket.setRecvBufferSize(receiveBufferBytes);
        } catch {
          // The system limit is lower. Use what is available.
        }
        socket.on('message', (bytes, remote) => {
          this.receivedPacketCount++;
          // Strip the zone from an IPv6 address such as `fe80::1%eth0`.
          const addr = parseAddress(remote.address.split('%')[0]!);
          if (addr !== undefined) this.#setup.onPacket({ addr, port: remote.port }, bytes);
        });
        resolve(socket);
      });
    });
  }

  /** Serves one request on an inbound stream, or hands the socket to the guest protocol if its first byte matches. */
  #accept(socket: Socket): void {
    if (this.#inboundStreamCount >= maxInboundStreams) {
      socket.destroy();
      return;
    }
    this.#inboundStreamCount++;
    this.#streams.add(socket);
    const { streamTimeoutMs, clock, guest, onStream, onFault } = this.#setup;
    const reader = new StreamReader(this.#setup, maxStreamBytes, 'request');
    let receivedBytes = 0;
    // Allow one timeout for the request and one for the response.
    const cancelTimeout = clock.after(2 * streamTimeoutMs, () => socket.destroy());
    const releaseStream = (): void => {
      cancelTimeout();
      this.#inboundStreamCount--;
      this.#inboundBytes -= receivedBytes;
      this.#streams.delete(socket);
    };
    const fail = (error: Error): void => onFault('stream', error);
    socket.on('close', releaseStream);
    socket.on('error', fail);
    const onData = (chunk: Buffer): void => {
      if (receivedBytes === 0 && guest?.firstBytes.includes(chunk[0]!)) {
        // `removeAllListeners('data')` would lose the bytes that are put back.
        socket.off('close', releaseStream).off('error', fail).off('data', onData);
        releaseStream();
        socket.pause();
        socket.unshift(chunk);
        guest.accept(socket);
        return;
      }
      receivedBytes += chunk.length;
      this.#inboundBytes += chunk.length;
      try {
        if (this.#inboundBytes > maxInboundBytes)
          throw new WireError(`inbound streams exceed the total buffer limit of ${maxInboundBytes} bytes`);
        const message = reader.push(chunk);
        if (message === undefined) return;
        socket.removeAllListeners('data');
        const reply = onStream(message, socket);
        if (reply === undefined) socket.end();
        else socket.end(encodeStream(reply, this.#setup, 'response'));
      } catch (error) {
        socket.removeAllListeners('data');
        onFault('stream', error as Error);
        socket.end(encodeStream(encodeRejection((error as Error).message), this.#setup, 'response'));
      }
    };
    socket.on('data', onData);
  }
}

/** Classifies a connection error. Returns undefined if no `JoinReason` describes it. */
function socketReason({ code = '' }: NodeJS.ErrnoException): JoinReason | undefined {
  if (code === 'ECONNREFUSED') return 'not-listening';
  return /TIMEDOUT|UNREACH/.test(code) ? 'no-answer' : undefined;
}

/**
 * Classifies a peer's rejection. In memberlist's protocol, a rejection is only the text of the stream reader's error.
 * These words are therefore part of the protocol, including in the rejections that this package sends.
 */
function rejectionReason(text: string): JoinReason | undefined {
  if (/label/.test(text)) return 'label';
  return /encrypt|key/i.test(text) ? 'key' : undefined;
}

function bindError(protocol: string, host: string, port: number, cause: Error): SerfError {
  const { code } = cause as NodeJS.ErrnoException;
  const address = host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
  if (code === 'EADDRINUSE')
    return new SerfError('address-in-use', `${address} is in use (${protocol}); choose another port`, { cause });
  return new SerfError('io', `cannot bind ${address} (${protocol}): ${cause.message}`, { cause });
}
