import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';

/** A listener on an automatically assigned loopback port. */
export interface LocalPort {
  readonly port: number;
  readonly address: string;
  /** Stops accepting connections. */
  close(): void;
  /** Stops accepting connections and destroys the open ones. */
  destroy(): void;
}

/** Listens on a free loopback port. `accept` receives paused sockets. */
export async function openLocalPort(accept: (socket: Socket) => void): Promise<LocalPort> {
  const sockets = new Set<Socket>();
  const server = createServer({ noDelay: true, allowHalfOpen: true, pauseOnConnect: true }, (socket) => {
    sockets.add(socket);
    socket.on('error', () => socket.destroy()).once('close', () => sockets.delete(socket));
    accept(socket);
  });
  server.maxConnections = 10_000;
  await once(server.listen({ host: '127.0.0.1', port: 0, exclusive: true }), 'listening');
  // A failure to accept a connection must not crash the node.
  server.on('error', () => {});
  const { port } = server.address() as AddressInfo;
  return {
    port,
    address: `127.0.0.1:${port}`,
    close: () => void server.close(),
    destroy() {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}
