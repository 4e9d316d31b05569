import { X509Certificate } from 'node:crypto';
import { createSecureContext, type DetailedPeerCertificate } from 'node:tls';
import { readTextFile } from '#base/text-file';

/** A PEM file with at least one certificate. */
export interface CertificateFile {
  /** The flag that names the file, without its dashes. */
  readonly flag: string;
  readonly path: string;
  readonly text: string;
  readonly certificates: readonly X509Certificate[];
}

/** This node's certificate, which the rest of its chain may follow, and its private key. */
export interface KeyPair extends CertificateFile {
  readonly key: string;
}

/**
 * Reads a file of trusted CAs. Throws a `TypeError` if none of them is valid now. The others do no harm, because each
 * handshake checks the dates of the certificates that it uses.
 */
export function readAuthorities(side: 'server' | 'peer', path: string, nowMs: number): CertificateFile {
  const file = readCertificates(`${side}-tls-ca-file`, path);
  const faults = file.certificates.map((certificate) => dateFault(certificate, nowMs));
  if (!faults.includes(undefined)) throw new TypeError(`--${file.flag} ${path} ${faults.at(-1)}`);
  return file;
}

/**
 * Reads a certificate and its key. Throws a `TypeError` if they do not match, or if the certificate is not valid now or
 * does not contain `requiredName`.
 */
export function readKeyPair(
  side: 'server' | 'peer',
  certPath: string,
  keyPath: string,
  requiredName: string | undefined,
  nowMs: number,
): KeyPair {
  const file = readCertificates(`${side}-tls-cert-file`, certPath);
  const certName = `--${file.flag} ${certPath}`;
  const keyName = `--${side}-tls-key-file ${keyPath}`;
  const own = file.certificates[0]!;
  const fault = dateFault(own, nowMs);
  if (fault) throw new TypeError(`${certName} ${fault}`);
  const key = readTextFile(keyPath, keyName);
  // Node.js treats an empty key as no key, and every handshake would fail.
  if (key === '') throw new TypeError(`${keyName} is empty; it must contain a private key in PEM format`);
  try {
    createSecureContext({ cert: file.text, key });
  } catch (error) {
    throw new TypeError(
      `${certName} and ${keyName} cannot be used: ${(error as Error).message}; use this certificate's private key, in PEM format and without a passphrase`,
    );
  }
  const names = namesOf(own.toLegacyObject());
  if (requiredName === undefined || names.has(requiredName)) return { ...file, key };
  const actualNames = names.size === 0 ? 'no names' : `the names ${[...names].join(', ')}`;
  throw new TypeError(
    `${certName} is not valid for this node: it has ${actualNames}, but with --peer-tls-ca-file, its common name or a DNS name must match --id ${requiredName}`,
  );
}

/** The common name and the DNS names of a certificate. */
export function namesOf(certificate: Pick<DetailedPeerCertificate, 'subject' | 'subjectaltname'>): Set<string> {
  const names = new Set<string>();
  for (const name of [certificate.subject?.CN].flat()) if (name) names.add(name);
  for (const part of (certificate.subjectaltname ?? '').split(', '))
    if (part.startsWith('DNS:')) names.add(part.slice('DNS:'.length));
  return names;
}

function readCertificates(flag: string, path: string): CertificateFile {
  const text = readTextFile(path, `--${flag} ${path}`);
  const blocks = text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g);
  if (!blocks) throw new TypeError(`--${flag} ${path} contains no certificate in PEM format`);
  try {
    return { flag, path, text, certificates: blocks.map((block) => new X509Certificate(block)) };
  } catch (error) {
    throw new TypeError(
      `--${flag} ${path} is invalid: ${(error as Error).message}; use a complete certificate in PEM format`,
    );
  }
}

function dateFault({ validFrom, validTo }: X509Certificate, nowMs: number): string | undefined {
  if (Date.parse(validTo) < nowMs) return `expired on ${validTo}; renew the certificate`;
  if (Date.parse(validFrom) > nowMs) return `is not valid before ${validFrom}; check the system clock`;
  return undefined;
}
