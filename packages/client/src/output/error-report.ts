import { withoutSecrets } from '@dcache/base';

/** A machine-readable error. */
export interface ErrorReport {
  /** A `ClientErrorCode`, `bad-argument` for an invalid command line, or `file` for a local file. */
  readonly code: string;
  readonly reason?: string | undefined;
  readonly message: string;
}

/** Prints an error to standard error in one line, either as `text` or with the report as JSON. */
export function reportError(isJson: boolean, text: string, { code, reason, message }: ErrorReport): void {
  process.stderr.write(
    isJson
      ? `${JSON.stringify({ error: { code, reason, message: withoutSecrets(message) } })}\n`
      : `dcache-client: ${withoutSecrets(text)}\n`,
  );
}
