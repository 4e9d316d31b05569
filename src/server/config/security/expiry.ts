import { X509Certificate } from 'node:crypto';
import { rootCertificates } from 'node:tls';
import type { CertificateFile } from './tls-files.ts';

const dayMs = 86_400_000;
const maxNoticeMs = 30 * dayMs;
/** A certificate with a shorter lifetime must be renewed by a program, which may wait until shortly before the end. */
const shortLifetimeMs = 7 * dayMs;

/** When the connections that need a certificate file begin to fail. All times are Unix times in milliseconds. */
export interface Expiry {
  readonly flag: string;
  readonly path: string;
  /** The subject of the certificate that expires first, which may be a CA. */
  readonly subject: string;
  readonly expiresAtMs: number;
  /** After this time, the renewal is overdue. */
  readonly warnsAtMs: number;
}

/** Returns the expiry of a CA file, which remains useful as long as one of its CAs is valid. */
export function expiryOfAuthorities(file: CertificateFile): Expiry {
  return expiryOf(file, longestLived(file.certificates)!);
}

/** Returns the expiry of this node's certificate, or of an issuer in its chain if that expires earlier. */
export function expiryOfChain(file: CertificateFile, authorities: readonly CertificateFile[]): Expiry {
  const [own, ...chain] = file.certificates as [X509Certificate, ...X509Certificate[]];
  // The chain of a public CA may end with an outdated copy of a root that clients trust directly.
  const publicRoots = chain.length > 1 ? rootCertificates.map((text) => new X509Certificate(text)) : [];
  // Clients use their own copy of a root. If the chain's copy expired before `own` was issued, the CA has been renewed.
  const isOutdatedRoot = (certificate: X509Certificate): boolean =>
    certificate.checkIssued(certificate) && Date.parse(certificate.validTo) < Date.parse(own.validFrom);
  const currentChain = chain.filter((certificate) => !isOutdatedRoot(certificate));
  const issuers = [...currentChain, ...authorities.flatMap(({ certificates }) => certificates), ...publicRoots];
  const path = new Set([own]);
  // The loop also visits the issuers that it adds. It ends at a root, which is its own issuer.
  for (const certificate of path) {
    const issuer = longestLived(issuers.filter((candidate) => certificate.checkIssued(candidate)));
    if (issuer) path.add(issuer);
  }
  return expiryOf(file, [...path].sort(byEnd)[0]!);
}

/** Returns the warning for a certificate whose renewal is overdue. Its text changes once a day. */
export function expiryWarning(expiry: Expiry, nowMs: number): string | undefined {
  const { flag, path, subject, expiresAtMs, warnsAtMs } = expiry;
  if (nowMs < warnsAtMs) return undefined;
  const certificate = `the certificate ${subject} for --${flag} ${path}`;
  const date = new Date(expiresAtMs).toISOString().replace('.000', '');
  if (nowMs > expiresAtMs) return `${certificate} expired on ${date}, so new TLS connections fail; renew it`;
  const days = Math.ceil((expiresAtMs - nowMs) / dayMs);
  return `${certificate} expires within ${days === 1 ? 'a day' : `${days} days`}, on ${date}; renew it`;
}

function expiryOf({ flag, path }: CertificateFile, certificate: X509Certificate): Expiry {
  const expiresAtMs = Date.parse(certificate.validTo);
  const lifetimeMs = expiresAtMs - Date.parse(certificate.validFrom);
  const noticeMs = lifetimeMs < shortLifetimeMs ? lifetimeMs / 25 : Math.min(maxNoticeMs, lifetimeMs / 10);
  // A certificate may have its names only in the extension for alternative names.
  const subject = certificate.subject?.replaceAll('\n', ', ') ?? certificate.subjectAltName ?? '';
  return { flag, path, subject, expiresAtMs, warnsAtMs: expiresAtMs - noticeMs };
}

function longestLived(certificates: readonly X509Certificate[]): X509Certificate | undefined {
  return certificates.toSorted(byEnd).at(-1);
}

function byEnd(a: X509Certificate, b: X509Certificate): number {
  return Date.parse(a.validTo) - Date.parse(b.validTo);
}
