/**
 * A lock's owner proves that it is alive by listening on a socket in the locked directory (a named pipe on Windows).
 * The operating system closes the socket when the process or thread exits. Any container that mounts the directory can
 * connect to it.
 */
import { once } from 'node:events';
import { closeSync, existsSync, openSync } from 'node:fs';
import { chmod, mkdtemp, rm, symlink } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { resolve } from 'node:path';
import { inheritOwnership } from '#base/data-directory';

/**
 * Maximum length of a socket path on macOS, in bytes. Linux allows four more. Node.js silently truncates longer paths.
 */
const maxAddressBytes = 103;
/**
 * Errors that prove that no process is listening. Others, such as a full backlog or a permission error, are
 * inconclusive.
 */
const noListenerCodes = new Set(['ENOENT', 'ECONNREFUSED', 'ENOTSOCK']);

/** Returns the socket's file name. `token` identifies the lock owner, so that each owner has its own socket. */
const socketName = (token: string): string => `lock.${token}.sock`;

/** Listens until the returned function is called. Returns undefined if the file system does not support sockets. */
export async function listenIn(directory: string, token: string): Promise<(() => Promise<void>) | undefined> {
  const server = createServer((socket) => socket.destroy()).unref();
  const address = await acquireAddress(directory, token);
  const close = async (): Promise<void> => {
    await new Promise((done) => server.close(done));
    await address.release();
    await removeSocket(directory, token);
  };
  try {
    // Without `exclusive`, a `node:cluster` primary would listen on behalf of its worker.
    await once(server.listen({ path: address.path, exclusive: true }), 'listening');
    // A failure to accept a connection must not crash the process.
    server.on('error', () => {});
    if (process.platform !== 'win32') await chmod(address.path, 0o600);
    await inheritOwnership(resolve(directory, socketName(token)));
    return close;
  } catch {
    await close();
    return undefined;
  }
}

/** Whether the lock owner with this token is listening. An inconclusive error counts as listening. */
export async function isListening(directory: string, token: string): Promise<boolean> {
  const address = await acquireAddress(directory, token);
  const socket = connect(address.path);
  try {
    await once(socket, 'connect');
    return true;
  } catch (error) {
    return !noListenerCodes.has((error as NodeJS.ErrnoException).code ?? '');
  } finally {
    socket.destroy();
    await address.release();
  }
}

/** Removes the socket file, which a killed process leaves behind. */
export async function removeSocket(directory: string, token: string): Promise<void> {
  await rm(resolve(directory, socketName(token)), { force: true }).catch(() => {});
}

interface Address {
  readonly path: string;
  /** Releases the file descriptor or symbolic link that `path` depends on. */
  release(): Promise<void> | void;
}

/** Returns the socket's address. If the path is too long, the address uses a short alias for the directory. */
async function acquireAddress(directory: string, token: string): Promise<Address> {
  const name = socketName(token);
  const path = process.platform === 'win32' ? `\\\\.\\pipe\\dcache-${name}` : resolve(directory, name);
  if (Buffer.byteLength(path) <= maxAddressBytes) return { path, release: () => {} };
  if (existsSync('/proc/self/fd')) {
    const fd = openSync(directory, 'r');
    return { path: `/proc/self/fd/${fd}/${name}`, release: () => closeSync(fd) };
  }
  // Use /tmp, because the per-user temporary directory on macOS also has a long path.
  const tempDirectory = await mkdtemp('/tmp/dcache-');
  await symlink(resolve(directory), `${tempDirectory}/to`);
  return { path: `${tempDirectory}/to/${name}`, release: () => rm(tempDirectory, { recursive: true, force: true }) };
}
