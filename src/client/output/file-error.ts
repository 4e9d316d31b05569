/** A failure to read or write a file that the user specified. */
export class FileError extends Error {
  override readonly name = 'FileError';

  constructor(file: string, purpose: 'read' | 'written', cause: Error) {
    // Extract the description from a message such as `ENOENT: no such file or directory, open 'name'`.
    const why = /^\w+: ([^,]+)/.exec(cause.message)?.[1] ?? cause.message;
    super(`${file} cannot be ${purpose}: ${why}`, { cause });
  }
}

/** Whether the error is from a system call, and not from a server. */
export function isSystemError(error: unknown): error is NodeJS.ErrnoException {
  return error instanceof Error && typeof (error as NodeJS.ErrnoException).syscall === 'string';
}
