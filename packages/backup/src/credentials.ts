import { ArgumentError, type Clock, inTime, systemClock } from '@dcache/base';
import type { Credentials, CredentialsProvider } from './storage.js';

export type Environment = Readonly<Record<string, string | undefined>>;

/** Credentials are renewed this long before they expire, or after this time if they do not. In milliseconds. */
const renewMs = 300_000;
/** Time limit for the function of the application, and the least time between two renewals. In milliseconds. */
const askMs = 10_000;

/**
 * The backup's own keys, or else those that it shares with the application. The two sets are never mixed. Throws a
 * `TypeError` for half a pair of its own keys, which would otherwise select the application's account.
 */
export function credentialsIn(env: Environment): Credentials | undefined {
  // Files with secrets often end with a line break, which gets into the variable.
  const read = (name: string): string | undefined => env[name]?.trim() || undefined;
  const hasOwnKeys = read('DCACHE_BACKUP_ACCESS_KEY_ID') ?? read('DCACHE_BACKUP_SECRET_ACCESS_KEY');
  const prefix = hasOwnKeys ? 'DCACHE_BACKUP' : 'AWS';
  const accessKeyId = read(`${prefix}_ACCESS_KEY_ID`);
  const secretAccessKey = read(`${prefix}_SECRET_ACCESS_KEY`);
  const sessionToken = read(`${prefix}_SESSION_TOKEN`);
  if (accessKeyId && secretAccessKey) return { accessKeyId, secretAccessKey, sessionToken };
  if (!hasOwnKeys) return undefined;
  throw new ArgumentError(
    'the backup has half a key pair; it takes both DCACHE_BACKUP_ACCESS_KEY_ID and DCACHE_BACKUP_SECRET_ACCESS_KEY',
  );
}

/** Returns valid credentials. `refused` are those that the storage has just called outdated. */
export type CredentialsCache = (refused?: Credentials) => Promise<Credentials>;

/** Renews credentials in the background while the old ones are valid, because an application that ends cannot answer. */
export function cachedCredentials(provide: CredentialsProvider, clock: Clock = systemClock): CredentialsCache {
  let known: Credentials | undefined;
  let renewAtMs = 0;
  let asking: Promise<Credentials> | undefined;
  const ask = async (): Promise<Credentials> => {
    renewAtMs = clock.wallMs() + askMs;
    const late = (): Error => new Error(`the source of the credentials has not answered in ${askMs} ms`);
    const given = await inTime(clock, askMs, (async () => provide())(), late);
    if (typeof given?.accessKeyId !== 'string' || typeof given.secretAccessKey !== 'string')
      throw new Error('the function for credentials must return accessKeyId and secretAccessKey');
    known = given;
    renewAtMs = Math.max(renewAtMs, Math.min(clock.wallMs() + renewMs, expiryOf(given) - renewMs));
    return given;
  };
  return (refused) => {
    if (refused === known) known = undefined;
    const valid = known && expiryOf(known) > clock.wallMs() ? known : undefined;
    if (!asking && (!valid || clock.wallMs() >= renewAtMs)) {
      asking = ask();
      const done = (): void => {
        asking = undefined;
      };
      asking.then(done, done);
    }
    return valid ? Promise.resolve(valid) : asking!;
  };
}

function expiryOf({ expiration }: Credentials): number {
  return expiration ? new Date(expiration).getTime() : Number.POSITIVE_INFINITY;
}
