import { settingAdvice, settingName } from '#base';
import type { ResolvedOptions } from '../settings/options.ts';
import { Tls, type TlsFiles } from './tls.ts';
import { Tokens } from './tokens.ts';

/** The TLS configuration and tokens that a thread needs to accept clients. */
export class ClientSecurity {
  readonly tls: Tls | undefined;
  readonly tokens: Tokens | undefined;

  /** Loads the certificates and tokens. Throws a `TypeError` that names any unusable file. */
  constructor(options: ResolvedOptions, nowMs: number) {
    const files = tlsFiles(options);
    this.tls = files && new Tls(files, options.id, nowMs);
    const { token, otherTokens = [], authTokenFile, metricsToken, password } = options;
    const source = token === undefined ? authTokenFile : [token, ...otherTokens];
    if (metricsToken && source === undefined)
      throw new TypeError(
        `${settingName('metrics-token')} requires ${settingAdvice('auth-token-file', (name) => name, 'a secret')}: ` +
          'without it, every client has full access',
      );
    if (password) this.tokens = new Tokens([password]);
    else if (source !== undefined) this.tokens = new Tokens(source, metricsToken || undefined);
  }

  /** Reloads each file independently, and returns the errors of those that are unusable. */
  reload(nowMs: number): Error[] {
    return [this.tokens?.reload() ?? [], this.tls?.reload(nowMs) ?? []].flat();
  }
}

function tlsFiles(options: ResolvedOptions): TlsFiles | undefined {
  const { serverTlsCertFile: serverCert, serverTlsKeyFile: serverKey, serverTlsCaFile: serverCa } = options;
  const { peerTlsCertFile: peerCert, peerTlsKeyFile: peerKey, peerTlsCaFile: peerCa } = options;
  if ((serverCert === undefined) !== (serverKey === undefined))
    throw new TypeError('--server-tls-cert-file and --server-tls-key-file must be used together');
  if ((peerCert === undefined) !== (peerKey === undefined))
    throw new TypeError('--peer-tls-cert-file and --peer-tls-key-file must be used together');
  if (serverCert !== undefined && serverKey !== undefined)
    return { serverCert, serverKey, serverCa, peerCert, peerKey, peerCa };
  if (serverCa !== undefined || peerCert !== undefined || peerCa !== undefined)
    throw new TypeError(
      'TLS requires --server-tls-cert-file and --server-tls-key-file: peers and clients share one port',
    );
  return undefined;
}
