import type { Credentials, CredentialsProvider } from '#backup';
import type { FromWorker, ToWorker } from './resolved-options.ts';

/* Passes backup credentials from the provider in the application's thread to the node in the worker thread. */

type CredentialsReply = Extract<ToWorker, { readonly kind: 'credentials' }>;

/**
 * Calls the provider in the application's thread. Copies only the known fields, because others may not be cloneable.
 */
export async function provideCredentials(provide: CredentialsProvider | undefined): Promise<CredentialsReply> {
  try {
    const { accessKeyId, secretAccessKey, sessionToken, expiration } = (await provide?.()) ?? {};
    const credentials = structuredClone({ accessKeyId, secretAccessKey, sessionToken, expiration }) as Credentials;
    return { kind: 'credentials', credentials };
  } catch (error) {
    return { kind: 'credentials', failure: error instanceof Error ? error.message : String(error) };
  }
}

/** Requests credentials from within the worker thread. Any response settles the most recent request. */
export class CredentialsLink {
  readonly #report: (report: FromWorker) => void;
  #settle: ((reply: CredentialsReply) => void) | undefined;

  constructor(report: (report: FromWorker) => void) {
    this.#report = report;
  }

  readonly request: CredentialsProvider = () =>
    new Promise((resolve, reject) => {
      this.#settle = ({ credentials, failure }) =>
        credentials ? resolve(credentials) : reject(new Error(`backupCredentials failed: ${failure}`));
      this.#report({ kind: 'needs-credentials' });
    });

  receive(reply: CredentialsReply): void {
    this.#settle?.(reply);
  }
}
