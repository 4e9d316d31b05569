/** Why a node failed to start or cannot continue. docs/server.md#errors explains each code. */
export const startErrorCodes = [
  'bad-argument',
  'address-in-use',
  'bind-failed',
  'address',
  'keyring',
  'io',
  'disk-full',
  'corrupt',
  'foreign',
  'unsupported',
  'conflict',
  'superseded',
  'storage',
  'not-found',
  'damaged',
  'unknown-key',
  'state-machine',
  'stopping',
  'left',
  'internal',
] as const;
export type StartErrorCode = (typeof startErrorCodes)[number];

export class StartError extends Error {
  readonly code: StartErrorCode;

  constructor(code: StartErrorCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}

interface SystemError extends Error {
  readonly code?: unknown;
  readonly syscall?: unknown;
}

const isDiskFull = ({ code }: SystemError): boolean => code === 'ENOSPC' || code === 'EDQUOT';

/** Suggests a fix for a file system error. */
export function fileRemedy(error: SystemError): string {
  const { code, syscall } = error;
  if (isDiskFull(error)) return 'delete other files on that volume, or choose a larger one';
  if (syscall === 'link' && ['ENOTSUP', 'EPERM', 'ENOSYS', 'EISDIR'].includes(String(code)))
    return 'the volume does not support hard links (SMB and FAT do not); choose a directory on a volume that does';
  if (code === 'EACCES' || code === 'EPERM') return 'grant this user access, or choose another path';
  if (code === 'EROFS') return 'mount a writable volume there, or choose another path';
  if (code === 'EMFILE' || code === 'ENFILE') return 'raise the open file limit';
  return 'check the path and its volume, or choose another path';
}

/**
 * Creates the error for a file or directory that is needed at startup. An example of `summary` is "--data-dir /data
 * cannot be used".
 */
export function fileError(summary: string, cause: SystemError): StartError {
  const knownCode = startErrorCodes.find((code) => code === cause.code);
  const message = `${summary}: ${cause.message}${knownCode ? '' : `; ${fileRemedy(cause)}`}`;
  const fallbackCode = isDiskFull(cause) ? 'disk-full' : 'io';
  return new StartError(knownCode ?? fallbackCode, message, { cause });
}

/**
 * Ensures that a startup error has one of this project's codes instead of none or a Node.js code, and may modify the
 * error to do so. Every entry point passes its startup errors through this function.
 */
export function withStartCode(thrown: unknown): Error {
  const error: SystemError = thrown instanceof Error ? thrown : new Error(String(thrown));
  if (error.syscall !== undefined) return fileError('a system call failed', error);
  const hasNodeErrorCode = String(error.code).startsWith('ERR_');
  if (error.code !== undefined && !hasNodeErrorCode) return error;
  return Object.assign(error, { code: error instanceof TypeError ? 'bad-argument' : 'internal' });
}
