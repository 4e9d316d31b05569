import type { ClientErrorReason } from '../errors/connect-fault.ts';
import type { ClientError, ClientErrorCode } from '../errors/errors.ts';

const rpcPort = "a server's RPC port (its --rpc-port, 9200 by default)";

const adviceByReason: Readonly<Record<ClientErrorReason, string>> = {
  refused: `is a server running there? --addr must be ${rpcPort}`,
  'unknown-host': '--addr must be host:port',
  unreachable: '--addr must be host:port',
  'no-answer': `--addr must be ${rpcPort}`,
  closed: `--addr must be ${rpcPort}, and the server must run with --grpc`,
  'wants-tls': "use --tls-ca-file FILE, or --tls to trust the system's certificate authorities",
  'no-tls': `--addr must be ${rpcPort}; if it is correct, remove the --tls flags`,
  'certificate-untrusted': "pass the servers' CA certificate with --tls-ca-file FILE",
  'certificate-wrong-name': 'connect to a name in the certificate, or set --tls-server-name NAME',
  'certificate-expired': "renew the server's certificate",
  'certificate-wanted': 'use --tls-cert-file FILE and --tls-key-file FILE',
  'certificate-refused': "--tls-cert-file must be signed by an authority in the server's --server-tls-ca-file",
  'tls-failed': 'TLS 1.2 or later is required',
  'not-grpc': `--addr must be ${rpcPort}, not the Serf port (9000)`,
  'grpc-disabled': 'or use --addr to select another node',
  'no-leader': 'dcache-client status shows which voters respond',
};

const adviceByCode: Partial<Readonly<Record<ClientErrorCode, string>>> = {
  unauthenticated:
    'pass the token as --token-file FILE, --token TOKEN or DCACHE_TOKEN, or the secret of an embedded node as DCACHE_SECRET',
  forbidden: 'pass a token with this permission as --token-file FILE, --token TOKEN or DCACHE_TOKEN',
};

/** Timeouts below this value can expire before even a healthy server responds. */
const shortTimeoutMs = 1_000;

/**
 * Formats an error as one human-readable line: what happened and where, what to do on the command line, and the code.
 */
export function explainError(error: ClientError, timeoutMs: number): string {
  const { code, reason, message } = error;
  // The server's advice is meant for HTTP and gRPC clients.
  const parts = [message.replace('; send authorization: Bearer TOKEN', '')];
  const advice = reason === undefined ? adviceByCode[code] : adviceByReason[reason];
  if (timeoutMs < shortTimeoutMs && isTimeout(error)) {
    parts.push(`--timeout is only ${timeoutMs} ms; durations without a unit are in milliseconds`);
    // After such a short time, the missing response does not indicate a wrong address.
    if (advice !== undefined && reason !== 'no-answer') parts.push(advice);
  } else if (advice !== undefined) parts.push(advice);
  return `${parts.join('; ')} [${reason ?? code}]`;
}

/** Whether a longer timeout could have helped. */
function isTimeout({ code, reason }: ClientError): boolean {
  if (reason !== undefined) return reason === 'no-answer' || reason === 'no-leader';
  return code === 'timeout' || code === 'unavailable' || code === 'unknown-outcome';
}
