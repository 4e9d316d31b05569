import { connect, type Socket } from 'node:net';
import { type Address, isUnspecified, type Logger, parseAddress, StartError, settingName } from '#base';
import { isInOtherContainer, type Owner, relay } from '#base/data-directory';
import { differingOptions } from './node-options.ts';
import { peek, probeCommand } from './password-gate.ts';
import { ownerQueryHandler } from './queries.ts';
import type { ResolvedOptions } from './resolved-options.ts';

/** A link to the node hosted by the owner, which is the process that holds the shared data directory's lock. */
export interface OwnerLink {
  /** Resolves when that node stops or its process dies. */
  readonly closed: Promise<void>;
  /** Connects a client to the node. */
  relay(client: Socket): void;
  close(): void;
}

/** Timeout for the first response, in milliseconds. */
const responseTimeoutMs = 5_000;

/** What this process's clients send as their password. At most one of the two is set. */
interface Passwords {
  readonly secret?: string | undefined;
  readonly generatedPassword?: string | undefined;
}

/** Connects to the owner's node. Resolves to undefined if it does not respond, and rejects if its secret differs. */
export async function connectToOwner(owner: Owner, passwords: Passwords): Promise<OwnerLink | undefined> {
  const { secret, generatedPassword } = passwords;
  const passwordPort = generatedPassword === undefined ? undefined : owner.passwordPort;
  const address = passwordPort ? { host: '127.0.0.1', port: passwordPort } : localAddressOf(owner);
  const dial = ({ allowHalfOpen }: { allowHalfOpen: boolean }): Socket =>
    connect({ ...address, noDelay: true, allowHalfOpen });
  const relayClient = (client: Socket): void => relay(client, dial({ allowHalfOpen: true }));
  // This connection checks the password with a Redis command, and then stays open to detect when the node stops.
  const monitor = dial({ allowHalfOpen: false }).on('error', () => {});
  const closed = new Promise<void>((resolve) => monitor.once('close', () => resolve()));
  const password = passwordPort ? generatedPassword : secret;
  monitor.write(password === undefined ? probeCommand : `*2\r\n$4\r\nAUTH\r\n${bulkString(password)}`);
  monitor.setTimeout(responseTimeoutMs, () => monitor.destroy());
  const reply = await Promise.race([closed, new Promise<Buffer>((resolve) => monitor.on('data', resolve))]);
  monitor.setTimeout(0);
  // Accept CLUSTERDOWN too: the node has no leader, but it is running and this process must still use it.
  if (/^(\+|-CLUSTERDOWN)/.test(String(reply)))
    return {
      closed,
      relay: generatedPassword && !passwordPort ? withDefaultUser(generatedPassword, relayClient) : relayClient,
      close: () => void monitor.destroy(),
    };
  monitor.destroy();
  if (/^-(NOAUTH|WRONGPASS|ERR AUTH)/.test(String(reply)))
    throw new StartError(
      'conflict',
      `process ${owner.pid} uses the same ${settingName('data-dir')} with a different secret; stop it first`,
    );
  return undefined;
}

const bulkString = (text: string): string => `$${text.length}\r\n${text}\r\n`;

/**
 * Adds the user `default` to a client's initial `AUTH` command. A node without a password accepts that form with any
 * password, but rejects the form without a user.
 */
function withDefaultUser(password: string, accept: (client: Socket) => void): (client: Socket) => void {
  // Some clients send `CLIENT SETINFO` or a similar command first.
  const command = new RegExp(`\\*2\r\n\\$4\r\nAUTH\r\n(?=\\$${password.length}\r\n${password}\r\n)`, 'i');
  return (client) =>
    peek(client, (text) => {
      client.read();
      client.unshift(
        text.replace(command, () => `*3\r\n${bulkString('AUTH')}${bulkString('default')}`),
        'latin1',
      );
      accept(client);
    });
}

/**
 * Returns the owner's local address. An owner older than 0.6.0 may advertise an address that reaches another machine,
 * so its bind address is used. Such an owner is contacted only to report that it is incompatible.
 */
function localAddressOf({ address, listen = '', options }: Owner): Address {
  const { port } = parseAddress(address)!;
  const isLegacyOwner = !options;
  const bindHost = isLegacyOwner ? parseAddress(listen)?.host : undefined;
  return { host: bindHost === undefined || isUnspecified(bindHost) ? '127.0.0.1' : bindHost, port };
}

/**
 * Checks that the owner's node can serve this process, and asks it to enable this process's HTTP, TLS and fixed port.
 * Returns false if the owner has exited in the meantime. Throws if their options conflict.
 */
export async function negotiateWith(
  owner: Owner,
  config: ResolvedOptions,
  dataDir: string,
  logger: Logger,
): Promise<boolean> {
  const { listen, port, host } = config;
  const messagePrefix = `process ${owner.pid} uses ${settingName('data-dir')} ${dataDir}`;
  // `questions` is the owner file's name for the query port. Only 0.6.0 and later write both fields.
  if (!owner.options || !owner.questions)
    throw new StartError(
      'unsupported',
      `${messagePrefix} with a version before 0.6.0; stop it first, or upgrade it to 0.6.0. This version can read its data`,
    );
  const queryOwner = ownerQueryHandler(owner.questions);
  const tryQuery = (query: Parameters<typeof queryOwner>[0]) => queryOwner(query).catch(() => undefined);
  if (owner.listen !== listen)
    throw new StartError(
      'conflict',
      `${messagePrefix} with ${settingName('listen')} ${owner.listen ?? 'unset'}; stop it first, or give each instance ` +
        `its own ${settingName('data-dir')}`,
    );
  const differingNames = differingOptions(owner, config);
  if (differingNames.length > 0)
    logger.warn(
      {},
      `${messagePrefix} with a different value for ${differingNames.join(', ')}. Only the options of the process that hosts the node apply, and any ` +
        'process can become the host, so use the same options in all of them',
    );
  if (config.http && (await tryQuery('http')) === undefined) return false;
  // An owner in another container cannot open ports here, so this process handles its own fixed port and TLS.
  if (isInOtherContainer(owner)) return true;
  if (config.tlsNames.length > 0) {
    const query = `tls ${config.tlsOnly} ${config.tlsNames.join(' ')}` as const;
    if ((await tryQuery(query)) === undefined) return false;
  }
  if (port === 0) return true;
  // An empty string means success, and undefined means that the owner did not respond.
  const errorMessage = await tryQuery(`open ${port} ${host ?? ''}`);
  if (errorMessage) throw new StartError('conflict', errorMessage);
  return errorMessage !== undefined;
}
