import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';

/** A free port of the loopback interface. */
export interface LocalPort {
  readonly port: number;
  readonly address: string;
  /** Accepts no more connections. */
  close(): void;
  /** Also ends the open connections. */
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
  // A connection that cannot be accepted must not end the node.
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
