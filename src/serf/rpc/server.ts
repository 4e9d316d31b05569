import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { formatAddress } from '#base';
import { SerfError } from '../errors.ts';
import { parseHostPort } from '../host.ts';
import type { Serf } from '../node.ts';
import { QueryRegistry } from './query-registry.ts';
import { RpcSession } from './session.ts';

export interface AgentRpcOptions {
  /** The address on which to listen: `host:port`. Port 0 selects a free one. Default `127.0.0.1:7373`. */
  readonly bind?: string;
  /** A key that clients must send (`serf -rpc-auth`). Default: no authentication, so use only a loopback address. */
  readonly authKey?: string;
}

/** A running RPC server. */
export interface AgentRpc {
  /** The `host:port` on which it listens. */
  readonly address: string;
  stop(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

const defaultPort = 7373;
const maxClients = 256;

/**
 * Starts a server for the Serf agent's RPC protocol, so that the `serf` command line can control this node: `serf
 * members`, `event`, `query`, `monitor`, `keys`, `leave` and others. Throws the `SerfError` `address-in-use` or `io`.
 */
export async function startAgentRpc(serf: Serf, options: AgentRpcOptions = {}): Promise<AgentRpc> {
  const bindText = options.bind ?? `127.0.0.1:${defaultPort}`;
  const bind = parseHostPort(bindText, defaultPort);
  if (bind === undefined) throw new TypeError(`bind must be host:port, got ${JSON.stringify(bindText)}`);
  const sockets = new Set<Socket>();
  const queries = new QueryRegistry();
  const server = createServer({ noDelay: true }, (socket) => {
    if (sockets.size >= maxClients) {
      socket.destroy();
      return;
    }
    sockets.add(socket);
    socket.on('close', () => sockets.delete(socket));
    // The session attaches itself to the socket, and lives until the socket closes.
    new RpcSession(socket, { serf, authKey: options.authKey, queries });
  });
  await listen(server, bind.host, bind.port ?? defaultPort);
  const { address, port } = server.address() as AddressInfo;
  const stop = (): Promise<void> =>
    new Promise((resolve) => {
      server.close(() => resolve());
      for (const socket of sockets) socket.destroy();
    });
  return {
    address: address.includes(':') ? `[${address}]:${port}` : `${address}:${port}`,
    stop,
    [Symbol.asyncDispose]: stop,
  };
}

function listen(server: Server, host: string, port: number): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', (cause: NodeJS.ErrnoException) => {
      const code = cause.code === 'EADDRINUSE' ? 'address-in-use' : 'io';
      reject(
        new SerfError(code, `the RPC server cannot listen on ${formatAddress(host, port)}: ${cause.message}`, {
          cause,
        }),
      );
    });
    server.listen({ host, port, exclusive: true }, () => {
      server.removeAllListeners('error');
      resolve();
    });
  });
}
