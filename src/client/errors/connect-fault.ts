import type { PeerCertificate } from 'node:tls';
import { type Address, formatAddress } from '#base';
import { CallMetadata, Status } from '#grpc/client';

/**
 * Why a request received no response, if known. This supplements the `code` of a `ClientError`:
 * - `refused`: nothing is listening at the address
 * - `unknown-host`: the host name cannot be resolved
 * - `unreachable`: there is no route to the address
 * - `no-answer`: the request timed out because the server is unresponsive or packets are being dropped
 * - `closed`: the server closed the connection without sending anything
 * - `wants-tls`: the server uses TLS, but this client does not
 * - `no-tls`: this client uses TLS, but the server does not
 * - `certificate-untrusted`: the client does not trust the CA that signed the server's certificate
 * - `certificate-wrong-name`: the server's certificate was issued for a different name
 * - `certificate-expired`: the server's certificate has expired
 * - `certificate-wanted`: the server requires a client certificate, but this client has none
 * - `certificate-refused`: the server rejected this client's certificate
 * - `tls-failed`: the TLS handshake failed for another reason
 * - `not-grpc`: the server does not speak gRPC; this may be a Serf port
 * - `grpc-disabled`: the node is running, but gRPC is disabled
 * - `no-leader`: the cluster has no leader because it has lost its quorum
 */
export type ClientErrorReason =
  | 'refused'
  | 'unknown-host'
  | 'unreachable'
  | 'no-answer'
  | 'closed'
  | 'wants-tls'
  | 'no-tls'
  | 'certificate-untrusted'
  | 'certificate-wrong-name'
  | 'certificate-expired'
  | 'certificate-wanted'
  | 'certificate-refused'
  | 'tls-failed'
  | 'not-grpc'
  | 'grpc-disabled'
  | 'no-leader';

/** Why a connection to a server failed. */
export interface ConnectFault {
  readonly reason: ClientErrorReason;
  /** A phrase that follows the server's address in messages, such as `refused the connection`. */
  readonly text: string;
  /** Whether the fault persists until the configuration changes, so that retrying is pointless. */
  readonly isPermanent: boolean;
  /** Whether a probe connection could find a more precise reason. */
  readonly isGuess?: boolean;
}

/** Thrown when connecting to a server fails, which means that nothing was sent. */
export class ConnectError extends Error {
  override readonly name = 'ConnectError';
  readonly fault: ConnectFault;
  // These fields mimic a gRPC error, which applications expect as the `cause` of a `ClientError`.
  readonly code: number = Status.unavailable;
  readonly details: string = this.message;
  readonly metadata: CallMetadata = new CallMetadata([]);

  constructor(fault: ConnectFault, cause?: unknown) {
    super(`the server ${fault.text}`, cause === undefined ? {} : { cause });
    this.fault = fault;
  }
}

/** Classifies an error from `net.connect`. */
export function socketFault({ code, message }: NodeJS.ErrnoException): ConnectFault {
  if (code === 'ECONNREFUSED') return temporaryFault('refused', `refused the connection: ${code}`);
  return temporaryFault('unreachable', `cannot be reached: ${code ?? message}`);
}

/** The proxy did not open a tunnel. `description` describes its response. */
export function proxyFault(description: string): ConnectFault {
  return temporaryFault('unreachable', `cannot be reached: the proxy ${description}`);
}

/** The node has gRPC disabled. `details` is its message, which explains how to enable gRPC. */
export function grpcDisabled(details: string): ConnectFault {
  return permanentFault('grpc-disabled', details.replace(/^this node /, ''));
}

/** Mentions the proxy in a fault's text, because users may not realize that an environment variable enabled it. */
export function throughProxy(fault: ConnectFault, proxy: Address & { readonly variable: string }): ConnectFault {
  const proxyLabel = `the proxy ${formatAddress(proxy.host, proxy.port)} from the environment variable ${proxy.variable}`;
  // The client resolves and dials only the proxy, so these two faults cannot come from the server.
  const isProxyFault = fault.reason === 'unknown-host' || fault.reason === 'refused';
  const description = isProxyFault ? proxyFault(fault.text).text : fault.text;
  return { ...fault, text: `${description}; the client uses ${proxyLabel}, unless no_proxy lists the host` };
}

/**
 * Classifies an error from `node:tls`. `name` is the name that the server's certificate should contain, and
 * `hasCertificate` is whether this client has a certificate of its own.
 */
export function tlsFault(error: NodeJS.ErrnoException, name: string, hasCertificate: boolean): ConnectFault {
  const code = error.code ?? '';
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID')
    return permanentFault(
      'certificate-wrong-name',
      `presented a certificate that is not valid for ${name}${validNamesSuffix(error)}`,
    );
  if (code === 'CERT_HAS_EXPIRED') return permanentFault('certificate-expired', 'presented an expired certificate');
  if (untrustedCertificateCodes.has(code))
    return permanentFault('certificate-untrusted', `presented an untrusted certificate: ${error.message}`);
  if (/ALERT_CERTIFICATE_REQUIRED/.test(code) && !hasCertificate)
    return permanentFault('certificate-wanted', 'requires a client certificate, but none is configured');
  if (/ALERT_(BAD_CERTIFICATE|UNKNOWN_CA|CERTIFICATE_\w+|UNSUPPORTED_CERTIFICATE|ACCESS_DENIED)/.test(code))
    return permanentFault('certificate-refused', `rejected the client certificate: ${reasonOf(error)}`);
  // The received data is not a TLS record.
  if (/WRONG_VERSION_NUMBER|HTTP_REQUEST|PACKET_LENGTH_TOO_LONG|RECORD_LENGTH_MISMATCH/.test(code)) return speaksNoTls;
  if (code === 'ECONNRESET' || code === 'EPIPE') return { ...closedSilently, isGuess: true };
  return temporaryFault('tls-failed', `failed the TLS handshake: ${reasonOf(error)}`);
}

/** The server accepted the connection and closed it. */
export const closedSilently: ConnectFault = {
  reason: 'closed',
  text: 'closed the connection without responding',
  isPermanent: false,
};

/**
 * A server that rejects the client certificate may close the connection without a TLS alert. A server at its connection
 * limit behaves the same way, so the cause is uncertain.
 */
export const closedAfterHandshake: ConnectFault = {
  ...closedSilently,
  text: `${closedSilently.text} after the handshake: it may have rejected the client certificate`,
};

export const wantsTls: ConnectFault = permanentFault('wants-tls', 'uses TLS, but this client does not');
export const speaksNoTls: ConnectFault = permanentFault('no-tls', 'does not use TLS, but this client does');
export const notGrpc: ConnectFault = permanentFault('not-grpc', 'responded, but does not speak gRPC');
export const unknownHost: ConnectFault = temporaryFault('unknown-host', 'has a host name that cannot be resolved');
export const noAnswer: ConnectFault = temporaryFault('no-answer', 'did not respond in time');

/** OpenSSL's error codes for untrusted certificates, as named by Node. (`X509_V_ERR_…`) */
const untrustedCertificateCodes: ReadonlySet<string> = new Set([
  'SELF_SIGNED_CERT_IN_CHAIN',
  'DEPTH_ZERO_SELF_SIGNED_CERT',
  'UNABLE_TO_GET_ISSUER_CERT',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
  'CERT_UNTRUSTED',
  'CERT_REJECTED',
  'CERT_NOT_YET_VALID',
  'CERT_REVOKED',
  'CERT_SIGNATURE_FAILURE',
  'INVALID_CA',
  'INVALID_PURPOSE',
  'PATH_LENGTH_EXCEEDED',
  'CERT_CHAIN_TOO_LONG',
]);

function permanentFault(reason: ClientErrorReason, text: string): ConnectFault {
  return { reason, text, isPermanent: true };
}

function temporaryFault(reason: ClientErrorReason, text: string): ConnectFault {
  return { reason, text, isPermanent: false };
}

/** Prefers OpenSSL's short reason, because its full message starts with memory addresses and source positions. */
function reasonOf(error: Error & { readonly reason?: string }): string {
  return (error.reason ?? error.message).trim();
}

/** Returns the end of a message that lists the certificate's names, or an empty string if it has none. */
function validNamesSuffix(error: Error & { readonly cert?: PeerCertificate }): string {
  const { cert } = error;
  const names = cert?.subjectaltname ?? (cert?.subject?.CN ? [cert.subject.CN].flat().join(', ') : '');
  return names === '' ? '' : `, only for ${names}`;
}
