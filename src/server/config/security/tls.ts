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
import { type Address, formatAddress } from '#base';
import { type Expiry, expiryOfAuthorities, expiryOfChain } from './expiry.ts';
import { type CertificateFile, type KeyPair, namesOf, readAuthorities, readKeyPair } from './tls-files.ts';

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

/** The contents of the files. Each part is reloaded independently of the others. */
interface TlsParts {
  readonly server: KeyPair;
  readonly peer: KeyPair | undefined;
  readonly serverCa: CertificateFile | undefined;
  readonly peerCa: CertificateFile | undefined;
}

const partNames = ['serverCa', 'peerCa', 'server', 'peer'] as const;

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
  #parts: TlsParts;
  #contexts: TlsContexts;
  #expiries: readonly Expiry[] | undefined;
  readonly #servers: Server[] = [];

  /**
   * `name` is this node's name in the cluster. Throws a `TypeError` that identifies the flag and file if a file is
   * missing, invalid or expired, if a key does not match its certificate, or if a certificate that peers verify does
   * not contain `name`.
   */
  constructor(files: TlsFiles, name: string, nowMs: number) {
    this.#files = files;
    this.#name = name;
    if (files.peerCa !== undefined && files.peerCert === undefined)
      throw new TypeError(
        '--peer-tls-ca-file requires --peer-tls-cert-file and its key, because each node must present a certificate',
      );
    this.#parts = Object.fromEntries(partNames.map((part) => [part, this.#read(part, nowMs)])) as unknown as TlsParts;
    this.#contexts = createContexts(this.#parts);
  }

  /** Reloads the files, and returns an error for each unusable part. Only those parts keep their previous contents. */
  reload(nowMs: number): Error[] {
    const errors: Error[] = [];
    const previous = this.#parts;
    for (const name of partNames)
      try {
        const part = this.#read(name, nowMs);
        if (part?.text !== previous[name]?.text) this.#parts = { ...this.#parts, [name]: part };
      } catch (error) {
        errors.push(error as Error);
      }
    // A new context prevents clients from resuming their TLS sessions, so create one only for a change.
    if (this.#parts === previous) return errors;
    this.#contexts = createContexts(this.#parts);
    this.#expiries = undefined;
    for (const server of this.#servers) server.setSecureContext(this.#contexts.server);
    return errors;
  }

  /** When each certificate file in use expires. */
  get expiries(): readonly Expiry[] {
    const { server, peer, serverCa, peerCa } = this.#parts;
    const authorities = [serverCa ?? [], peerCa ?? []].flat();
    this.#expiries ??= [
      ...[server, peer ?? []].flat().map((pair) => expiryOfChain(pair, authorities)),
      ...authorities.map(expiryOfAuthorities),
    ];
    return this.#expiries;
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

  #read(part: keyof TlsParts, nowMs: number): TlsParts[keyof TlsParts] {
    const { serverCert, serverKey, serverCa, peerCert, peerKey, peerCa } = this.#files;
    // Peers would always reject a certificate that does not contain this node's name.
    const requiredName = peerCa === undefined ? undefined : this.#name;
    switch (part) {
      case 'server':
        return readKeyPair('server', serverCert, serverKey, requiredName, nowMs);
      case 'peer':
        return peerCert === undefined ? undefined : readKeyPair('peer', peerCert, peerKey!, requiredName, nowMs);
      case 'serverCa':
        return serverCa === undefined ? undefined : readAuthorities('server', serverCa, nowMs);
      case 'peerCa':
        return peerCa === undefined ? undefined : readAuthorities('peer', peerCa, nowMs);
    }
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

function createContexts({ server, peer, serverCa, peerCa }: TlsParts): TlsContexts {
  return {
    server: contextOptions(server, [serverCa ?? [], peerCa ?? []].flat()),
    dial: createSecureContext(contextOptions(peer, [peerCa ?? serverCa ?? []].flat())),
    peerRoots: new Set(peerCa?.certificates.map((certificate) => certificate.fingerprint256)),
  };
}

function contextOptions(pair: KeyPair | undefined, authorities: readonly CertificateFile[]): SecureContextOptions {
  return {
    minVersion: 'TLSv1.2',
    ...(pair && { cert: pair.text, key: pair.key }),
    ...(authorities.length > 0 && { ca: authorities.map(({ text }) => text) }),
  };
}

/** Returns the fingerprints of the remote end's verified certificate chain. */
function chainFingerprints(certificate: DetailedPeerCertificate): readonly string[] {
  const seen = new Set<string>();
  // A root is its own issuer, so stop at the first repeat.
  for (let at = certificate; at && !seen.has(at.fingerprint256); at = at.issuerCertificate) seen.add(at.fingerprint256);
  return [...seen];
}
