import { isLoopback, settingName } from '#base';
import type { ResolvedOptions } from '../settings/options.ts';

/** A port that this node binds. */
interface Binding {
  readonly flag: string;
  readonly host: string;
  /** Whether the port has the protection that it needs. A server certificate is not enough, because it admits every client. */
  readonly isProtected: boolean;
  /** For error messages: the protection that the port needs, and the flags that enable it. */
  readonly protection: string;
  readonly flags: string;
}

/**
 * Checks that each port that other machines can reach is protected, unless `--insecure` is set. The node's main address
 * needs tokens or a client CA, and the Serf RPC port needs its own key. Throws a `TypeError` that names the flag.
 */
export function checkBindings(options: ResolvedOptions): void {
  const { serfAddress, serfRpc, serfRpcAuth, serverTlsCaFile, authTokenFile, insecure } = options;
  const bindings: Binding[] = [
    {
      flag: 'addr',
      host: serfAddress.host,
      isProtected: serverTlsCaFile !== undefined || authTokenFile !== undefined || options.token !== undefined,
      protection: 'authenticating its clients',
      flags: '--auth-token-file or --server-tls-ca-file',
    },
  ];
  if (serfRpc)
    bindings.push({
      flag: 'serf-rpc',
      host: serfRpc.host,
      isProtected: serfRpcAuth !== undefined,
      protection: 'a key, so anyone could read the Serf keys and remove nodes',
      flags: '--serf-rpc-auth',
    });
  for (const { flag, host, isProtected, protection, flags } of bindings)
    if (!isLoopback(host) && !isProtected && !insecure)
      throw new TypeError(
        `${settingName(flag)} binds to ${host}, which other machines can reach, without ${protection}; set ` +
          `${flags}, bind to 127.0.0.1, or use --insecure`,
      );
}
