import { ArgumentError, formatAddress, parseAddress } from '#base';

/** The parsed URL of a Redis or Valkey server. */
export interface SourceUrl {
  readonly address: string;
  readonly isTls: boolean;
  readonly user: string;
  readonly password: string;
  /** The only database to import. Undefined means all. */
  readonly database: number | undefined;
}

export function isUrl(source: string): boolean {
  return /^[a-z][a-z\d+.-]*:\/\//i.test(source);
}

/** Parses a Redis URL. Throws an `ArgumentError` if it is invalid; the message never contains the password. */
export function parseSourceUrl(text: string, name = 'the source'): SourceUrl {
  try {
    const { protocol, hostname, port, username, password, pathname, search, hash } = new URL(text);
    // If a part is invalid, using the missing result throws, and the `catch` below reports the URL as invalid.
    const [, secure] = /^(?:redis|valkey)(s?):$/.exec(protocol)!;
    const [, database] = /^(?:\/(\d{1,9})?)?$/.exec(pathname + search + hash)!;
    const address = parseAddress(`${hostname}:${port || 6379}`)!;
    return {
      address: formatAddress(address.host, address.port),
      isTls: secure === 's',
      user: decodeURIComponent(username),
      password: decodeURIComponent(password),
      database: database === undefined ? undefined : Number(database),
    };
  } catch {
    throw new ArgumentError(
      `${name} is not a valid URL; it must be redis://user:password@host:port/database (rediss:// for TLS). Only the host is required, and the password must be percent-encoded`,
    );
  }
}
