import { RaftError } from '#raft';
import { SerfError } from '#serf';

/** Adds advice to startup errors from Raft and Serf, which report only the cause. Preserves their class and code. */
export function withRemedy(error: unknown): unknown {
  if (error instanceof RaftError && error.code === 'corrupt') {
    const remedy = 'restore the complete directory, or move it away to start from other nodes or from a backup';
    return new RaftError('corrupt', `${error.message}; ${remedy}`, { cause: error.cause });
  }
  if (!(error instanceof SerfError && error.code === 'io')) return error;
  const cause = error.cause as NodeJS.ErrnoException | undefined;
  if (cause?.syscall !== 'listen' && cause?.syscall !== 'bind') return error;
  return new SerfError('io', `${error.message}; use a local address, and a port of 1024 or higher`, { cause });
}
