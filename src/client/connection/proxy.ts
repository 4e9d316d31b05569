import { BlockList, isIP, isIPv4, type Socket } from 'node:net';
import { type Address, formatAddress, isLoopback, isUnspecified } from '#base';
import { ConnectError, proxyFault } from '../errors/connect-fault.ts';

/** An HTTP proxy from the environment. */
export interface HttpProxy extends Address {
  /** The environment variable that configured this proxy. */
  readonly variable: string;
  /** The `user:password` from the proxy URL, if any. */
  readonly credentials: string | undefined;
}

/** The proxy variables that gRPC libraries recognize, in order of precedence. */
const proxyVariables = ['grpc_proxy', 'https_proxy', 'http_proxy'];

/** Maximum size of the proxy's response to CONNECT. */
const maxHeadBytes = 16_384;
const headTerminator = '\r\n\r\n';

/** The variables that have already triggered a warning about an invalid value. */
const warnedVariables = new Set<string>();

/** Returns the proxy to use for `host`, if any. Loopback addresses are exempt, because a proxy cannot reach them. */
export function proxyFor(host: string, env: NodeJS.ProcessEnv = process.env): HttpProxy | undefined {
  const variable = proxyVariables.find((name) => env[name]);
  if (variable === undefined || isThisMachine(host.toLowerCase())) return undefined;
  const exceptions = env['no_grpc_proxy'] || env['no_proxy'] || undefined;
  if (exceptions?.split(',').some((entry) => host.endsWith(entry) || isInSubnet(host, entry))) return undefined;
  const url = URL.canParse(env[variable]!) ? new URL(env[variable]!) : undefined;
  if (url?.protocol !== 'http:') {
    // Do not print the value, because it may contain a password.
    if (!warnedVariables.has(variable))
      process.emitWarning(
        `the dcache client ignores ${variable} and connects directly; the value must be http://host:port`,
      );
    warnedVariables.add(variable);
    return undefined;
  }
  const user = url.password ? `${url.username}:${url.password}` : url.username;
  const credentials = url.username ? percentDecode(user) : undefined;
  // A URL puts an IPv6 address in brackets, which sockets do not accept.
  return { variable, host: url.hostname.replace(/^\[|\]$/g, ''), port: Number(url.port || 80), credentials };
}

/**
 * Asks the proxy at the other end of `socket` for a tunnel to `target` (RFC 9110 §9.3.6), and leaves the socket paused.
 * Rejects with a `ConnectError`.
 */
export function openTunnel(socket: Socket, { credentials }: HttpProxy, target: Address): Promise<void> {
  const authority = formatAddress(target.host, target.port);
  const lines = [`CONNECT ${authority} HTTP/1.1`, `Host: ${authority}`];
  if (credentials !== undefined)
    lines.push(`Proxy-Authorization: Basic ${Buffer.from(credentials).toString('base64')}`);
  socket.write(`${lines.join('\r\n')}\r\n\r\n`);
  return new Promise((resolve, reject) => {
    let received = Buffer.alloc(0);
    const fail = (reason: string): void => reject(new ConnectError(proxyFault(reason)));
    const onClose = (): void => fail('closed the connection');
    const onData = (chunk: Buffer): void => {
      received = Buffer.concat([received, chunk]);
      const end = received.indexOf(headTerminator);
      if (end === -1 && received.length <= maxHeadBytes) return;
      socket.pause().off('data', onData).off('close', onClose);
      const status = /^HTTP\/1\.[01] (\d{3})\b/.exec(received.toString('latin1', 0, 16))?.[1];
      if (end === -1 || status === undefined) return fail('did not send an HTTP response');
      if (!status.startsWith('2')) return fail(`returned HTTP status ${status}`);
      // Put back any extra bytes, because the server's HTTP/2 settings may arrive with the proxy's response.
      const headBytes = end + headTerminator.length;
      if (headBytes < received.length) socket.unshift(received.subarray(headBytes));
      resolve();
    };
    socket.on('data', onData).once('close', onClose);
  });
}

function isThisMachine(host: string): boolean {
  if (isIP(host) === 0) return isLoopback(host) || /(^|\.)localhost\.?$/.test(host);
  // An IPv6 address has many spellings, and can contain an IPv4 address.
  const loopback = new BlockList();
  loopback.addSubnet('127.0.0.0', 8);
  loopback.addAddress('::1', 'ipv6');
  return isUnspecified(host) || loopback.check(host, isIPv4(host) ? 'ipv4' : 'ipv6');
}

/** Whether `entry` is an IPv4 subnet such as `10.0.0.0/8` that contains `host`. */
function isInSubnet(host: string, entry: string): boolean {
  const [, network = '', bits] = /^([\d.]+)\/(\d+)\s*$/.exec(entry) ?? [];
  if (!isIPv4(host) || !isIPv4(network) || Number(bits) > 32) return false;
  const subnet = new BlockList();
  subnet.addSubnet(network, Number(bits));
  return subnet.check(host);
}

/** Decodes percent-encoding. Returns the text unchanged if it has an invalid escape sequence. */
function percentDecode(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}
