import { type Address, parseAddress } from '#base';

/** The address and credentials of an engine: the external Valkey or Redis server that holds the data. */
export interface EngineAddress {
  readonly nodes: readonly Address[];
  readonly isTls: boolean;
  readonly username: string | undefined;
  readonly password: string | undefined;
}

/**
 * Parses `redis://[user:password@]host:port[,host:port…]`, or `rediss://` for TLS. Throws a `TypeError` that says what
 * is allowed, and does not contain the password.
 */
export function parseEngine(text: string): EngineAddress {
  const [, scheme, login, list] = /^(rediss?):\/\/(?:([^@]*)@)?([^/@]+)\/?$/.exec(text) ?? [];
  const nodes = (list ?? '').split(',').map((address) => parseAddress(address.trim()));
  if (scheme === undefined || !nodes.every((node) => node !== undefined && node.port !== 0))
    throw new TypeError(
      '--engine must be redis://host:port, or rediss:// for TLS; separate cluster nodes with commas, and put ' +
        'credentials before the first host, as in redis://user:password@host:port',
    );
  // Credentials without a colon are only a password.
  const colon = login?.indexOf(':') ?? -1;
  const [username, password] = login === undefined ? [] : [login.slice(0, Math.max(0, colon)), login.slice(colon + 1)];
  return {
    nodes: nodes as Address[],
    isTls: scheme === 'rediss',
    username: username ? decodeCredential(username) : undefined,
    password: password === undefined ? undefined : decodeCredential(password),
  };
}

function decodeCredential(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw new TypeError(
      '--engine: the user and password must be percent-encoded; write % as %25, : as %3A and @ as %40',
    );
  }
}
