import { ArgumentError, type Clock, inTime, systemClock } from '#base';
import type { Credentials, CredentialsProvider } from './storage.ts';

export type Environment = Readonly<Record<string, string | undefined>>;

/** Bounds for the time between background renewals. */
const minRenewalIntervalMs = 10_000;
const maxRenewalIntervalMs = 300_000;
/** Credentials are renewed this long before they expire. */
const expiryMarginMs = 300_000;
const providerTimeoutMs = 10_000;

/**
 * Reads the `DCACHE_BACKUP_*` credentials, or else the `AWS_*` credentials shared with the application. The two sets
 * are never mixed. Throws a `TypeError` if the backup's key pair is incomplete, to avoid silently using the
 * application's account.
 */
export function credentialsFromEnv(env: Environment): Credentials | undefined {
  // Secret files often end with a newline, which ends up in the variable.
  const read = (name: string): string | undefined => env[name]?.trim() || undefined;
  const hasOwnKeys = Boolean(read('DCACHE_BACKUP_ACCESS_KEY_ID') ?? read('DCACHE_BACKUP_SECRET_ACCESS_KEY'));
  const prefix = hasOwnKeys ? 'DCACHE_BACKUP' : 'AWS';
  const accessKeyId = read(`${prefix}_ACCESS_KEY_ID`);
  const secretAccessKey = read(`${prefix}_SECRET_ACCESS_KEY`);
  const sessionToken = read(`${prefix}_SESSION_TOKEN`);
  if (accessKeyId && secretAccessKey) return { accessKeyId, secretAccessKey, sessionToken };
  if (!hasOwnKeys) return undefined;
  throw new ArgumentError(
    'the backup credentials are incomplete; set both DCACHE_BACKUP_ACCESS_KEY_ID and DCACHE_BACKUP_SECRET_ACCESS_KEY',
  );
}

/** Returns valid credentials. Pass `rejected` if the object store has just rejected those credentials as expired. */
export type CredentialsCache = (rejected?: Credentials) => Promise<Credentials>;

/**
 * Caches credentials. A call that finds them due for renewal starts it in the background, and returns the cached
 * credentials if they are still valid. There is no timer. Waiting until they expire could be too late, because the
 * application's provider may no longer respond during shutdown.
 */
export function cachedCredentials(provide: CredentialsProvider, clock: Clock = systemClock): CredentialsCache {
  let cached: Credentials | undefined;
  let renewAtMs = 0;
  let renewal: Promise<Credentials> | undefined;
  const renew = async (): Promise<Credentials> => {
    renewAtMs = clock.wallMs() + minRenewalIntervalMs;
    const timeoutError = (): Error =>
      new Error(`the credential provider did not respond within ${providerTimeoutMs} ms`);
    const credentials = await inTime(clock, providerTimeoutMs, (async () => provide())(), timeoutError);
    if (typeof credentials?.accessKeyId !== 'string' || typeof credentials.secretAccessKey !== 'string')
      throw new Error('the credentials function must return accessKeyId and secretAccessKey');
    cached = credentials;
    const dueAtMs = Math.min(clock.wallMs() + maxRenewalIntervalMs, expiryOf(credentials) - expiryMarginMs);
    renewAtMs = Math.max(renewAtMs, dueAtMs);
    return credentials;
  };
  return (rejected) => {
    if (rejected === cached) cached = undefined;
    const validCredentials = cached && expiryOf(cached) > clock.wallMs() ? cached : undefined;
    if (!renewal && (!validCredentials || clock.wallMs() >= renewAtMs)) {
      renewal = renew();
      const done = (): void => {
        renewal = undefined;
      };
      renewal.then(done, done);
    }
    return validCredentials ? Promise.resolve(validCredentials) : renewal!;
  };
}

function expiryOf({ expiration }: Credentials): number {
  return expiration ? new Date(expiration).getTime() : Number.POSITIVE_INFINITY;
}
