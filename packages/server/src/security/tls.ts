import { X509Certificate } from 'node:crypto';
import type { Socket } from 'node:net';
import {
  checkServerIdentity,
  connect,
  createSecureContext,
  createServer,
  type DetailedPeerCertificate,
  type SecureContext,
  type SecureContextOptions,
  type Server,
  TLSSocket,
} from 'node:tls';
import { type Address, formatAddress } from '@dcache/base';
import { readTextFile } from '@dcache/base/text-file';

/** The paths of the TLS files, named after their flags. */
export interface TlsFiles {
  /** Certificate and key for incoming connections. */
  readonly serverCert: string;
  readonly serverKey: string;
  /** If set, clients must have a certificate from this CA. */
  readonly serverCa?: string | undefined;
  /** Certificate and key for connections to other nodes. */
  readonly peerCert?: string | undefined;
  readonly peerKey?: string | undefined;
  /** The CA that must have signed the peers' certificates, for both incoming and outgoing connections. */
  readonly peerCa?: string | undefined;
}

/** The remote end's certificate, in a form that can be sent to another thread. */
export interface PeerCertificate {
  /** Whether a known CA has signed it. */
  readonly isAuthorized: boolean;
  /** The fingerprints of every certificate in the chain, up to the CA. */
  readonly fingerprints: readonly string[];
  readonly names: ReadonlySet<string>;
}

/** Timeout for a TLS handshake, in milliseconds. */
const handshakeTimeoutMs = 10_000;

interface TlsContexts {
  readonly server: SecureContextOptions;
  readonly dial: SecureContext;
  /** Fingerprints of the peer CA's certificates. Empty if peers need no certificates. */
  readonly peerRoots: ReadonlySet<string>;
}

/**
 * TLS for clients and peers on the shared port. The files can be replaced while the node is running. Open connections
 * keep their old certificates.
 */
export class Tls {
  readonly #files: TlsFiles;
  readonly #name: string;
  #contexts: TlsContexts;
  readonly #servers: Server[] = [];

  /**
   * `name` is this node's name in the cluster. Throws a `TypeError` that identifies the flag and file if a file is
   * missing, invalid or expired, if a key does not match its certificate, or if a certificate that peers verify does
   * not contain `name`.
   */
  constructor(files: TlsFiles, name: string, nowMs: number) {
    this.#files = files;
    this.#name = name;
    this.#contexts = loadContexts(files, name, nowMs);
  }

  /** Reloads the files. If any is unusable, throws a `TypeError` and keeps the previous certificates. */
  reload(nowMs: number): void {
    this.#contexts = loadContexts(this.#files, this.#name, nowMs);
    for (const server of this.#servers) server.setSecureContext(this.#contexts.server);
  }

  /** All files in use. */
  get files(): readonly string[] {
    return Object.values(this.#files).filter((file): file is string => file !== undefined);
  }

  /**
   * Creates the TLS server. Pass sockets to `accept` after pushing back any bytes that were already read. `onSecure`
   * receives each connection, paused, after its handshake. A failed handshake closes the connection.
   *
   * If `servesHttp` is set, ALPN prefers HTTP/1.1, because many tools offer both versions whereas gRPC clients offer
   * only HTTP/2.
   */
  serve(
    servesHttp: boolean,
    onSecure: (socket: TLSSocket) => void,
    onFailure: (error: Error) => void,
  ): { readonly accept: (socket: Socket) => void } {
    const server = createServer({
      ...this.#contexts.server,
      handshakeTimeout: handshakeTimeoutMs,
      ALPNCallback: ({ protocols }) => {
        if (servesHttp && protocols.includes('http/1.1')) return 'http/1.1';
        return protocols.includes('h2') ? 'h2' : undefined;
      },
      // A peer's certificate is requested here, but `peerFault` verifies it later, once the peer has sent its name. A
      // client's certificate is verified during the TLS handshake.
      requestCert: this.#files.serverCa !== undefined || this.#files.peerCa !== undefined,
      rejectUnauthorized: this.#files.serverCa !== undefined,
    });
    server.on('secureConnection', onSecure);
    server.on('tlsClientError', onFailure);
    this.#servers.push(server);
    return { accept: (socket) => void server.emit('connection', socket) };
  }

  /**
   * Dials a peer. If a peer CA is configured, the certificate must be from that CA and contain the peer's name in the
   * cluster, because another program may be using the address. Otherwise, the certificate must be valid for the
   * address.
   */
  dial(address: Address, name: string | undefined): TLSSocket {
    const { provesNames } = this;
    return connect({
      host: address.host,
      port: address.port,
      secureContext: this.#contexts.dial,
      checkServerIdentity: (host, certificate) => {
        if (!provesNames) return checkServerIdentity(host, certificate);
        if (name !== undefined && namesOf(certificate).has(name)) return undefined;
        return new Error(
          `the certificate presented by ${formatAddress(host, address.port)} is not valid for ${name ?? 'any known node'}`,
        );
      },
    });
  }

  /** Whether dialing a peer verifies its name, rather than just its address. */
  get provesNames(): boolean {
    return this.#contexts.peerRoots.size > 0;
  }

  /**
   * Verifies that the remote end is the named peer. Returns the reason if verification fails, or undefined otherwise.
   */
  peerFault(socket: Socket, name: string): string | undefined {
    const { peerRoots } = this.#contexts;
    if (peerRoots.size === 0) return undefined;
    const certificate = certificateOf(socket);
    if (!certificate) return 'the connection does not use TLS';
    if (!certificate.isAuthorized || certificate.fingerprints.length === 0)
      return 'it has no certificate from a trusted CA';
    if (!certificate.fingerprints.some((fingerprint) => peerRoots.has(fingerprint)))
      return 'its certificate is not from the peer CA';
    return certificate.names.has(name) ? undefined : `its certificate is not valid for ${name}`;
  }
}

/** Returns the remote certificate, or undefined without TLS. For a relayed socket, the I/O thread has extracted it. */
export function certificateOf(
  socket: Socket & { readonly peerCertificate?: PeerCertificate | undefined },
): PeerCertificate | undefined {
  if (!(socket instanceof TLSSocket)) return socket.peerCertificate;
  // `true` requests the whole chain. The result is an empty object if the remote end sent no certificate.
  const certificate = socket.getPeerCertificate(true);
  return {
    isAuthorized: socket.authorized,
    fingerprints: certificate.fingerprint256 ? chainFingerprints(certificate) : [],
    names: namesOf(certificate),
  };
}

function loadContexts(files: TlsFiles, name: string, nowMs: number): TlsContexts {
  const serverCa = readCertificates('server-tls-ca-file', files.serverCa, nowMs);
  const peerCa = readCertificates('peer-tls-ca-file', files.peerCa, nowMs);
  const clientCas = [serverCa, peerCa].filter((ca): ca is string => ca !== undefined);
  const outgoingCa = peerCa ?? serverCa;
  const server = loadContextOptions('server', files.serverCert, files.serverKey, clientCas, nowMs);
  const peer = loadContextOptions(
    'peer',
    files.peerCert,
    files.peerKey,
    outgoingCa === undefined ? [] : [outgoingCa],
    nowMs,
  );
  if (peerCa !== undefined) {
    checkOwnName('server-tls-cert-file', files.serverCert, server, name);
    checkOwnName('peer-tls-cert-file', files.peerCert, peer, name);
  }
  return {
    server,
    dial: createSecureContext(peer),
    peerRoots: new Set(parseCertificates(peerCa ?? '').map((certificate) => certificate.fingerprint256)),
  };
}

/** Throws if a certificate does not contain this node's name, because peers would always reject it. */
function checkOwnName(flag: string, file: string | undefined, { cert }: SecureContextOptions, name: string): void {
  if (file === undefined)
    throw new TypeError(
      `--peer-tls-ca-file requires --${flag} and its key, because each node must present a certificate`,
    );
  // The first certificate is the node's own. The others form the chain to the CA.
  const names = namesOf(parseCertificates(String(cert))[0]!.toLegacyObject());
  if (names.has(name)) return;
  const actualNames = names.size === 0 ? 'no names' : `the names ${[...names].join(', ')}`;
  throw new TypeError(
    `--${flag} ${file} is not valid for this node: it has ${actualNames}, but with --peer-tls-ca-file, its common name or a DNS name must match --id ${name}`,
  );
}

/** Builds the options for a TLS context. Also creates a trial context, so that an invalid key is detected early. */
function loadContextOptions(
  side: 'server' | 'peer',
  certFile: string | undefined,
  keyFile: string | undefined,
  ca: readonly string[],
  nowMs: number,
): SecureContextOptions {
  const cert = readCertificates(`${side}-tls-cert-file`, certFile, nowMs);
  const key = keyFile === undefined ? undefined : readFlagFile(`${side}-tls-key-file`, keyFile);
  // Node.js treats an empty key as no key, and every handshake would fail.
  if (key === '')
    throw new TypeError(`--${side}-tls-key-file ${keyFile} is empty; it must contain a private key in PEM format`);
  try {
    const options: SecureContextOptions = {
      minVersion: 'TLSv1.2',
      ...(cert === undefined ? {} : { cert }),
      ...(key === undefined ? {} : { key }),
      ...(ca.length === 0 ? {} : { ca: [...ca] }),
    };
    createSecureContext(options);
    return options;
  } catch (error) {
    throw new TypeError(
      `--${side}-tls-cert-file ${certFile} and --${side}-tls-key-file ${keyFile} cannot be used: ${(error as Error).message}; use this certificate's private key, in PEM format and without a passphrase`,
    );
  }
}

/** Reads a certificate file. Throws if any certificate in it has expired or is not yet valid. */
function readCertificates(flag: string, file: string | undefined, nowMs: number): string | undefined {
  if (file === undefined) return undefined;
  const text = readFlagFile(flag, file);
  let certificates: X509Certificate[];
  try {
    certificates = parseCertificates(text);
  } catch (error) {
    throw new TypeError(
      `--${flag} ${file} is invalid: ${(error as Error).message}; use a complete certificate in PEM format`,
    );
  }
  if (certificates.length === 0) throw new TypeError(`--${flag} ${file} contains no certificate in PEM format`);
  for (const certificate of certificates) {
    if (Date.parse(certificate.validTo) < nowMs)
      throw new TypeError(`--${flag} ${file} expired on ${certificate.validTo}; renew the certificate`);
    if (Date.parse(certificate.validFrom) > nowMs)
      throw new TypeError(`--${flag} ${file} is not valid before ${certificate.validFrom}; check the system clock`);
  }
  return text;
}

function readFlagFile(flag: string, file: string): string {
  return readTextFile(file, `--${flag} ${file}`);
}

function parseCertificates(pem: string): X509Certificate[] {
  const blocks = pem.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
  return blocks.map((block) => new X509Certificate(block));
}

/** Returns the fingerprints of the remote end's verified certificate chain. */
function chainFingerprints(certificate: DetailedPeerCertificate): readonly string[] {
  const seen = new Set<string>();
  // A root is its own issuer, so stop at the first repeat.
  for (let at = certificate; at && !seen.has(at.fingerprint256); at = at.issuerCertificate) seen.add(at.fingerprint256);
  return [...seen];
}

/** The common name and the DNS names of a certificate. */
function namesOf(certificate: Pick<DetailedPeerCertificate, 'subject' | 'subjectaltname'>): Set<string> {
  const names = new Set<string>();
  for (const name of [certificate.subject?.CN].flat()) if (name) names.add(name);
  for (const part of (certificate.subjectaltname ?? '').split(', '))
    if (part.startsWith('DNS:')) names.add(part.slice('DNS:'.length));
  return names;
}
