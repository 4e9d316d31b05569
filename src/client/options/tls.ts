import { createSecureContext, type SecureContext } from 'node:tls';
import { ArgumentError, type Known } from '#base';
import { checkKnown, checkText, toBytes } from './argument.ts';

export interface TlsOptions {
  /** Trusted CA certificates in PEM format. Defaults to the certificate authorities that Node.js trusts. */
  readonly ca?: Uint8Array | string | undefined;
  /** Client certificate in PEM format, for servers that require mTLS. Requires `key`. */
  readonly cert?: Uint8Array | string | undefined;
  readonly key?: Uint8Array | string | undefined;
  /** The name to expect in the server's certificate. Defaults to the host in the address. */
  readonly serverName?: string | undefined;
}

const certificateHeader = /-----BEGIN (TRUSTED |X509 )?CERTIFICATE-----/;
const optionNames: Known<TlsOptions> = { ca: true, cert: true, key: true, serverName: true };

/** Creates the TLS context. Throws OpenSSL's error for an invalid certificate or key. */
export function secureContext({ ca, cert, key }: TlsOptions): SecureContext {
  return createSecureContext({
    minVersion: 'TLSv1.2',
    ...(ca === undefined ? {} : { ca: pemText(ca) }),
    ...(cert === undefined ? {} : { cert: pemText(cert) }),
    ...(key === undefined ? {} : { key: pemText(key) }),
  });
}

/** Checks certificates and keys before the first call. Throws an `ArgumentError` that names the invalid one. */
export function checkTls(tls: TlsOptions): void {
  checkKnown('tls', tls, optionNames);
  const { ca, cert, key, serverName } = tls;
  // `toBytes` is called only for its type check.
  for (const [name, pem] of Object.entries({ ca, cert, key })) if (pem !== undefined) toBytes(`tls.${name}`, pem);
  if (serverName !== undefined) checkText('tls.serverName', serverName, "a name in the server's certificate");
  if ((cert === undefined) !== (key === undefined))
    throw new ArgumentError('tls.cert and tls.key must be set together');
  // Check for a certificate explicitly, because OpenSSL silently ignores unrecognized content in a CA list.
  if (ca !== undefined && !certificateHeader.test(pemText(ca)))
    throw new ArgumentError(
      'tls.ca contains no certificate; it must be PEM text with a -----BEGIN CERTIFICATE----- line',
    );
  if (cert !== undefined && !certificateHeader.test(pemText(cert)))
    throw new ArgumentError(
      'tls.cert contains no certificate; it must be PEM text with a -----BEGIN CERTIFICATE----- line',
    );
  if (key !== undefined && !/-----BEGIN [A-Z ]*PRIVATE KEY-----/.test(pemText(key)))
    throw new ArgumentError(
      'tls.key contains no private key; it must be PEM text with a -----BEGIN PRIVATE KEY----- line',
    );
  // Load each option separately, so that the error can name the invalid one.
  checkUsable('tls.ca', 'certificates in PEM format', { ca });
  checkUsable('tls.cert', 'a certificate in PEM format', { cert });
  checkUsable('tls.key', 'a private key in PEM format without a passphrase', { key });
  checkUsable('tls.key', 'the private key that belongs to the certificate', { cert, key });
}

function checkUsable(name: string, expected: string, tls: TlsOptions): void {
  try {
    secureContext(tls);
  } catch (error) {
    throw new ArgumentError(`${name} cannot be used (${(error as Error).message}); it must be ${expected}`, {
      cause: error,
    });
  }
}

function pemText(pem: Uint8Array | string): string {
  return typeof pem === 'string' ? pem : Buffer.from(pem).toString('utf8');
}
