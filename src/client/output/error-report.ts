import { withoutSecrets } from '#base';

/** A machine-readable error. */
export interface ErrorReport {
  /**
   * A `ClientErrorCode`, a `BackupErrorCode`, `redis` for a Redis error reply, or `file` for a local file. An invalid
   * command line is reported as `bad-argument`.
   */
  readonly code: string;
  readonly reason?: string | undefined;
  readonly message: string;
}

/** Prints an error to standard error on one line: the report as JSON if `isJson` is set, and `text` otherwise. */
export function reportError(isJson: boolean, text: string, { code, reason, message }: ErrorReport): void {
  process.stderr.write(
    isJson
      ? `${JSON.stringify({ error: { code, reason, message: withoutSecrets(message) } })}\n`
      : `dcache-client: ${withoutSecrets(text)}\n`,
  );
}
