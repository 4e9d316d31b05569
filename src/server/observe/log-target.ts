import { constants, fstatSync, openSync, write, writeSync } from 'node:fs';

/** The file descriptor of standard error. */
const stderrFd = 2;

/** A destination for log output. */
export interface LogTarget {
  /** Writes as many bytes as possible and returns the count, which is 0 if the target is full. */
  writeSync(bytes: Uint8Array): number;
  /** Like `writeSync`, but runs in another thread. Provided by targets whose writes can block. */
  readonly writeInThread?: (bytes: Uint8Array, done: (written: number) => void) => void;
}

/**
 * Wraps standard error in a target that never blocks this thread. A full pipe or socket reports this immediately. A
 * write to a file can block, so it runs in another thread.
 */
export function standardError(): LogTarget {
  // Use `bigint`. Otherwise, if stderr is a pipe, Node.js 26.0 stops resolving package symlinks and loads modules twice.
  const stats = fstatSync(stderrFd, { bigint: true });
  if (stats.isFIFO() || stats.isSocket()) {
    // Node.js switches stderr to non-blocking mode when this property is first read.
    void process.stderr;
    return { writeSync: (bytes) => writeNow(stderrFd, bytes) };
  }
  if (stats.isCharacterDevice()) {
    try {
      // The user can pause a terminal (Ctrl-S). Open it again for non-blocking writes, because other processes use this
      // file descriptor too.
      const fd = openSync('/proc/self/fd/2', constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY);
      return { writeSync: (bytes) => writeNow(fd, bytes) };
    } catch {
      // This fails on other operating systems, or if the terminal belongs to another user.
    }
  }
  return {
    writeSync: (bytes) => writeNow(stderrFd, bytes),
    writeInThread: (bytes, done) =>
      write(stderrFd, bytes, (error, bytesWritten) => done(error ? bytesToDiscard(error, bytes) : bytesWritten)),
  };
}

/** Writes without throwing. Returns the number of bytes that were written, or discarded because the reader is gone. */
function writeNow(fd: number, bytes: Uint8Array): number {
  try {
    return writeSync(fd, bytes);
  } catch (error) {
    return bytesToDiscard(error as NodeJS.ErrnoException, bytes);
  }
}

/**
 * Returns how many bytes to discard after a failed write. If the reader is gone, all of them are discarded. After any
 * other error, such as a full disk, the result is 0, so that the write is retried.
 */
function bytesToDiscard({ code }: NodeJS.ErrnoException, bytes: Uint8Array): number {
  return code === 'EPIPE' || code === 'ECONNRESET' || code === 'EBADF' ? bytes.length : 0;
}
