/*
 * Containers that share a volume have separate loopback interfaces. The owner of a data directory therefore also
 * exposes its two loopback ports as sockets in that directory, and a process in another container maps them to local
 * ports.
 */
import { once } from 'node:events';
import { closeSync, openSync, readlinkSync } from 'node:fs';
import { chmod, rm } from 'node:fs/promises';
import { type AddressInfo, connect, createServer, type NetConnectOpts, type Server, type Socket } from 'node:net';
import { join } from 'node:path';

/** The owner's two ports: `clients` for cache clients, and `questions` for control queries from other processes. */
export type BridgeName = 'clients' | 'questions';

export const socketName = (name: BridgeName): string => `lock.${name}.sock`;

/** Identifies the network namespace of this process. Undefined on systems other than Linux. */
export function networkId(): string | undefined {
  try {
    return readlinkSync('/proc/self/ns/net');
  } catch {
    return undefined;
  }
}

/**
 * Exposes a loopback port as a socket in the directory. The caller must hold the directory's lock. Returns undefined if
 * the file system does not support sockets.
 */
export async function exportPort(directory: string, name: BridgeName, port: number): Promise<Server | undefined> {
  const descriptor = openSync(directory, 'r');
  const path = shortPath(descriptor, name);
  const server = forwarderTo({ host: '127.0.0.1', port, noDelay: true }).once('close', () => closeSync(descriptor));
  try {
    await rm(path, { force: true });
    await once(server.listen({ path, exclusive: true }), 'listening');
    await chmod(path, 0o600);
    return server;
  } catch {
    server.close();
    return undefined;
  }
}

const importedPorts = new Map<string, Promise<number>>();

/**
 * Returns a loopback port that forwards to whichever process owns the directory. It does not keep this process alive.
 */
export function importPort(directory: string, name: BridgeName): Promise<number> {
  const key = join(directory, name);
  if (!importedPorts.has(key)) {
    // The descriptor stays open for the life of the process, because the path refers to it.
    const server = forwarderTo({ path: shortPath(openSync(directory, 'r'), name) });
    const listening = once(server.listen({ host: '127.0.0.1', port: 0, exclusive: true }), 'listening');
    importedPorts.set(
      key,
      listening.then(() => (server.address() as AddressInfo).port),
    );
  }
  return importedPorts.get(key)!;
}

/** Pipes two sockets to each other. Both must allow half-open connections. */
export function relay(client: Socket, node: Socket): void {
  client.pipe(node).pipe(client);
  node.on('error', () => client.destroy());
  node.once('close', () => client.destroySoon());
  client.on('error', () => client.destroy()).once('close', () => node.destroy());
}

function forwarderTo(target: NetConnectOpts): Server {
  const accept = (client: Socket): void => relay(client, connect({ ...target, allowHalfOpen: true }));
  // A failure to accept a connection must not crash the process.
  return createServer({ noDelay: true, allowHalfOpen: true }, accept)
    .on('error', () => {})
    .unref();
}

/** Returns a short alias for a socket's path, which is limited to 107 bytes. */
const shortPath = (descriptor: number, name: BridgeName): string => `/proc/self/fd/${descriptor}/${socketName(name)}`;
