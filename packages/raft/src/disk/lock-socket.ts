/**
 * The sign of life of the owner of a lock: a listening socket in the locked directory. The operating system closes it
 * when its process or thread ends. All containers that have the directory can connect to it. On Windows, it is a named
 * pipe.
 */
import { once } from 'node:events';
import { closeSync, existsSync, openSync } from 'node:fs';
import { chmod, mkdtemp, rm, symlink } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { resolve } from 'node:path';
import { inheritOwnership } from '@dcache/base/data-directory';

/**
 * The longest address of a socket on macOS, in bytes. Linux has four more. Node.js cuts a longer one without an error.
 */
const maxAddressBytes = 103;
/** With these errors, nobody listens. Others, such as a full backlog or missing rights, prove nothing. */
const nobody = new Set(['ENOENT', 'ECONNREFUSED', 'ENOTSOCK']);

const nameOf = (token: string): string => `lock.${token}.sock`;

/** Listens until the returned function is called. Undefined if the file system has no sockets. */
export async function listenIn(directory: string, token: string): Promise<(() => Promise<void>) | undefined> {
  const server = createServer((socket) => socket.destroy()).unref();
  const address = await addressOf(directory, token);
  const close = async (): Promise<void> => {
    await new Promise((done) => server.close(done));
    await address.release();
    await removeSocket(directory, token);
  };
  try {
    // Otherwise the primary process of `node:cluster` would listen for its worker.
    await once(server.listen({ path: address.path, exclusive: true }), 'listening');
    // The lock must not end the process if a connection cannot be accepted.
    server.on('error', () => {});
    if (process.platform !== 'win32') await chmod(address.path, 0o600);
    await inheritOwnership(resolve(directory, nameOf(token)));
    return close;
  } catch {
    await close();
    return undefined;
  }
}

export async function isListening(directory: string, token: string): Promise<boolean> {
  const address = await addressOf(directory, token);
  const socket = connect(address.path);
  try {
    await once(socket, 'connect');
    return true;
  } catch (error) {
    return !nobody.has((error as NodeJS.ErrnoException).code ?? '');
  } finally {
    socket.destroy();
    await address.release();
  }
}

/** A killed process leaves the file of its socket behind. */
export async function removeSocket(directory: string, token: string): Promise<void> {
  await rm(resolve(directory, nameOf(token)), { force: true }).catch(() => {});
}

interface Address {
  readonly path: string;
  /** Frees what `path` needs. */
  release(): Promise<void> | void;
}

/** A long path is reached through a short name for its directory. */
async function addressOf(directory: string, token: string): Promise<Address> {
  const name = nameOf(token);
  const path = process.platform === 'win32' ? `\\\\.\\pipe\\dcache-${name}` : resolve(directory, name);
  if (Buffer.byteLength(path) <= maxAddressBytes) return { path, release: () => {} };
  if (existsSync('/proc/self/fd')) {
    const fd = openSync(directory, 'r');
    return { path: `/proc/self/fd/${fd}/${name}`, release: () => closeSync(fd) };
  }
  // The temporary folder of a user of macOS has a long path itself.
  const folder = await mkdtemp('/tmp/dcache-');
  await symlink(resolve(directory), `${folder}/to`);
  return { path: `${folder}/to/${name}`, release: () => rm(folder, { recursive: true, force: true }) };
}
