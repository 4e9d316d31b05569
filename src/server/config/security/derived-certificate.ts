import { createECDH, createHash, createPrivateKey, hkdfSync, sign } from 'node:crypto';
import { isIP } from 'node:net';
import * as der from './der.ts';

/*
 * Derives X.509 certificates (RFC 5280) from a shared secret, so that TLS needs no files
 * (docs/design/protocols.md#tls-from-the-secret). Every holder of the secret derives the same root, which signs one
 * leaf. The certificates never expire; the secret is rotated instead.
 *
 * The labels, derivation and subjects must not change. Other versions and saved root certificates depend on them.
 */

/** Peer and client connections use unrelated keys. */
export type CertificatePurpose = 'peer' | 'client';

/** A private key and its certificate in PEM, under the names that `node:tls` uses. */
export interface DerivedCertificate {
  readonly key: string;
  readonly cert: string;
}

/** Names that every client-facing certificate includes. */
export const loopbackNames: readonly string[] = ['localhost', '127.0.0.1', '::1'];

interface Identity {
  readonly privateKeyPem: string;
  readonly publicKey: Buffer;
  readonly keyId: Buffer;
  readonly subject: Buffer;
}

const oid = {
  commonName: '2.5.4.3',
  subjectKeyIdentifier: '2.5.29.14',
  keyUsage: '2.5.29.15',
  subjectAltName: '2.5.29.17',
  basicConstraints: '2.5.29.19',
  nameConstraints: '2.5.29.30',
  authorityKeyIdentifier: '2.5.29.35',
  extendedKeyUsage: '2.5.29.37',
  serverAuth: '1.3.6.1.5.5.7.3.1',
  clientAuth: '1.3.6.1.5.5.7.3.2',
  ecPublicKey: '1.2.840.10045.2.1',
  p256: '1.2.840.10045.3.1.7',
  ecdsaWithSha256: '1.2.840.10045.4.3.2',
} as const;

/** The context-specific tags of the `GeneralName` types (RFC 5280, 4.2.1.6). */
const NameTag = { dnsName: 2, ipAddress: 7 } as const;

/** The order of the P-256 group (NIST SP 800-186, 3.2.1.3). */
const curveOrder = 0xffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551n;

/**
 * Derives the root certificate in PEM. If `permittedNames` is given, it is valid only for those host names and IP
 * addresses.
 */
export function deriveRoot(
  secret: Uint8Array | string,
  purpose: CertificatePurpose,
  permittedNames?: readonly string[],
): string {
  const root = deriveIdentity(secret, `dcache ${purpose} root`);
  // Key usage bit 5, followed by two unused bits (RFC 5280, 4.2.1.3).
  const keyCertSign = der.bitString(Buffer.of(0x04), 2);
  const extensions = [
    // A CA with a path length of 0, which can sign only leaves.
    criticalExtension(oid.basicConstraints, der.sequence(der.booleanTrue, der.integer(0))),
    criticalExtension(oid.keyUsage, keyCertSign),
  ];
  if (permittedNames) extensions.push(criticalExtension(oid.nameConstraints, nameConstraints(permittedNames)));
  return issue(root, root, extensions);
}

/**
 * Encodes the name constraints. A permitted host name includes its subdomains (RFC 5280, 4.2.1.10), so `app` would
 * cover all of `.app`. Excluding the name with a leading dot removes them. Exclusions always win, so none is added for
 * a parent of another listed name.
 */
function nameConstraints(names: readonly string[]): Buffer {
  const hosts = names.filter((name) => isIP(name) === 0).map((name) => name.toLowerCase());
  const excluded = hosts
    .filter((name) => !name.startsWith('*.'))
    .map((name) => `.${name}`)
    .filter((suffix) => !hosts.some((name) => name.endsWith(suffix)));
  const subtrees = (tag: number, list: readonly string[]): Buffer[] =>
    list.length === 0
      ? []
      : [der.constructed(tag, ...list.map((name) => der.sequence(generalName(name, { isConstraint: true }))))];
  // Tag 0 is `permittedSubtrees`, and tag 1 is `excludedSubtrees`.
  return der.sequence(...subtrees(0, names), ...subtrees(1, excluded));
}

/** Derives a certificate for these host names and IP addresses, signed by the root derived from the same secret. */
export function deriveCertificate(
  secret: Uint8Array | string,
  purpose: CertificatePurpose,
  names: readonly string[],
): DerivedCertificate {
  const root = deriveIdentity(secret, `dcache ${purpose} root`);
  const leaf = deriveIdentity(secret, `dcache ${purpose} leaf`);
  // Key usage bit 0, followed by seven unused bits.
  const digitalSignature = der.bitString(Buffer.of(0x80), 7);
  const cert = issue(leaf, root, [
    criticalExtension(oid.basicConstraints, der.sequence()),
    criticalExtension(oid.keyUsage, digitalSignature),
    extension(oid.extendedKeyUsage, der.sequence(der.objectId(oid.serverAuth), der.objectId(oid.clientAuth))),
    extension(oid.subjectAltName, der.sequence(...names.map((name) => generalName(name, { isConstraint: false })))),
  ]);
  return { key: leaf.privateKeyPem, cert };
}

/** Derives a P-256 key pair and a subject name. Different labels yield unrelated keys. */
function deriveIdentity(secret: Uint8Array | string, label: string): Identity {
  // 40 bytes are 64 bits more than the key needs, which makes the modulo bias negligible. (FIPS 186-5, A.2.1)
  const seed = Buffer.from(hkdfSync('sha256', secret, 'dcache tls 1', label, 40));
  const bits = BigInt(`0x${seed.toString('hex')}`);
  // The private key is a 32-byte number from 1 to `curveOrder - 1`.
  const scalar = Buffer.from(((bits % (curveOrder - 1n)) + 1n).toString(16).padStart(64, '0'), 'hex');
  const curve = createECDH('prime256v1');
  curve.setPrivateKey(scalar);
  const publicKey = curve.getPublicKey();
  // ECPrivateKey (RFC 5915) inside PKCS #8 (RFC 5958).
  const ecKey = der.sequence(der.integer(1), der.octetString(scalar), der.constructed(1, der.bitString(publicKey)));
  const privateKeyPem = pem('PRIVATE KEY', der.sequence(der.integer(0), keyAlgorithm(), der.octetString(ecKey)));
  // The leftmost 160 bits of the public key's hash (RFC 7093, section 2).
  const keyId = createHash('sha256').update(publicKey).digest().subarray(0, 20);
  // Two roots are trusted during a rotation, and verifiers look them up by subject.
  const commonName = der.utf8String(`${label} ${keyId.toString('hex', 0, 8)}`);
  const subject = der.sequence(der.set(der.sequence(der.objectId(oid.commonName), commonName)));
  return { privateKeyPem, publicKey, keyId, subject };
}

/** Returns a PEM certificate for `holder`, signed by `issuer`. */
function issue(holder: Identity, issuer: Identity, extensions: readonly Buffer[]): string {
  const algorithm = der.sequence(der.objectId(oid.ecdsaWithSha256));
  const allExtensions = der.sequence(
    ...extensions,
    extension(oid.subjectKeyIdentifier, der.octetString(holder.keyId)),
    extension(oid.authorityKeyIdentifier, der.sequence(der.primitive(0, issuer.keyId))),
  );
  const version3 = der.constructed(0, der.integer(2));
  // The leading 1 keeps the number positive, and the hash distinguishes certificates with different names.
  const serialNumber = der.integer(1, ...createHash('sha256').update(allExtensions).digest().subarray(0, 15));
  // Always valid, so that a wrong clock cannot split the cluster. The end means "no expiration" (RFC 5280, 4.1.2.5).
  const validity = der.sequence(der.utcTime('700101000000Z'), der.generalizedTime('99991231235959Z'));
  const toBeSigned = der.sequence(
    version3,
    serialNumber,
    algorithm,
    issuer.subject,
    validity,
    holder.subject,
    der.sequence(keyAlgorithm(), der.bitString(holder.publicKey)),
    der.constructed(3, allExtensions),
  );
  const signature = sign('sha256', toBeSigned, createPrivateKey(issuer.privateKeyPem));
  return pem('CERTIFICATE', der.sequence(toBeSigned, algorithm, der.bitString(signature)));
}

function keyAlgorithm(): Buffer {
  return der.sequence(der.objectId(oid.ecPublicKey), der.objectId(oid.p256));
}

function extension(id: string, value: Buffer): Buffer {
  return der.sequence(der.objectId(id), der.octetString(value));
}

function criticalExtension(id: string, value: Buffer): Buffer {
  return der.sequence(der.objectId(id), der.booleanTrue, der.octetString(value));
}

/**
 * Encodes a host name or IP address. In a name constraint, an address has a network mask, and a host name includes its
 * subdomains.
 */
function generalName(name: string, { isConstraint }: { isConstraint: boolean }): Buffer {
  if (isIP(name) === 0)
    return der.primitive(NameTag.dnsName, Buffer.from(isConstraint ? name.replace(/^\*\./, '') : name));
  const address = addressBytes(name);
  return der.primitive(
    NameTag.ipAddress,
    isConstraint ? Buffer.concat([address, Buffer.alloc(address.length, 0xff)]) : address,
  );
}

function addressBytes(address: string): Buffer {
  if (isIP(address) === 4) return Buffer.from(address.split('.').map(Number));
  // Pad each group to four digits, and fill `::` with zeros. The URL parser first turns an embedded IPv4 address into
  // groups.
  const [head = '', tail = ''] = new URL(`http://[${address}]`).hostname
    .slice(1, -1)
    .split('::')
    .map((groups) => groups.replace(/(\w+):?/g, (_, group: string) => group.padStart(4, '0')));
  return Buffer.from(head + tail.padStart(32 - head.length, '0'), 'hex');
}

function pem(label: string, bytes: Buffer): string {
  return `-----BEGIN ${label}-----\n${bytes.toString('base64').replace(/.{1,64}/g, '$&\n')}-----END ${label}-----\n`;
}
