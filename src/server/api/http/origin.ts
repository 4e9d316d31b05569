import { isIP } from 'node:net';
import { isLoopback, settingAdvice, settingName } from '#base';
import { DcacheError, type HttpHeaders } from '#protocol/commands';
import type { ClientSecurity } from '../../config/security/client-security.ts';
import type { ResolvedOptions } from '../../config/settings/options.ts';

/** Maximum number of characters of a header that an error message quotes. */
const maxQuotedLength = 100;

/**
 * Returns a `Host` header check for a server that listens on loopback and requires no token. It prevents DNS rebinding:
 * a web page whose name resolves to 127.0.0.1 could read every key, because plain GETs have no Origin. The check allows
 * localhost and its subdomains, IP addresses and the `advertised` names. It also allows requests without a Host, which
 * never come from a browser.
 */
export function createHostCheck(advertised: readonly string[]): (host: string | undefined) => void {
  const names = new Set(advertised.map((name) => name.toLowerCase()));
  // Most clients repeat the same value.
  let lastValidHost: string | undefined;
  return (host) => {
    if (host === undefined || host === lastValidHost) return;
    const name = hostnameOf(host).toLowerCase();
    const isLocalhost = name === 'localhost' || name.endsWith('.localhost');
    const isAllowed = name === '' || isLocalhost || isIP(name) !== 0 || names.has(name);
    if (!isAllowed)
      throw new DcacheError(
        'forbidden',
        `${JSON.stringify(host.slice(0, maxQuotedLength))} is not a name of this server; without a token, use localhost, an ` +
          `IP address or its ${settingName('advertise')} name${insecureAdvice()}`,
      );
    lastValidHost = host;
  };
}

/**
 * Returns the `Host` header check for a server with these options. Only a loopback server without tokens or TLS needs
 * it. Returns undefined for other servers, and if `insecure` is set.
 */
export function hostCheckFor(
  { serfAddress, insecure, advertise }: ResolvedOptions,
  { tokens, tls }: Pick<ClientSecurity, 'tls' | 'tokens'>,
): ReturnType<typeof createHostCheck> | undefined {
  const needsCheck = isLoopback(serfAddress.host) && !tokens && !tls && !insecure;
  return needsCheck ? createHostCheck(advertise ? [advertise.host] : []) : undefined;
}

function insecureAdvice(): string {
  return settingAdvice('insecure', (name) => ` (${name} disables this check)`);
}

/** Removes the port, and the brackets of an IPv6 address, from a `Host` header. */
function hostnameOf(host: string): string {
  return host.replace(/:\d+$/, '').replace(/^\[|\]$/g, '');
}

/**
 * Rejects cross-origin requests that have no Origin header, such as those from `<script src>` or `<img src>`. A page
 * could otherwise run a value as a script, or infer from the element's events whether a key exists. All browsers since
 * 2023 identify such requests with `Sec-Fetch-Site` (Fetch Metadata Request Headers, W3C). Following a link is allowed,
 * because the linking page cannot see the response.
 */
export function checkFetchSite(headers: HttpHeaders): void {
  const { 'sec-fetch-site': site, 'sec-fetch-mode': mode, 'sec-fetch-dest': destination } = headers;
  if (site !== 'cross-site' && site !== 'same-site') return;
  if (mode === 'navigate' && destination === 'document') return;
  throw new DcacheError('forbidden', `cross-origin requests require a token${insecureAdvice()}`);
}

/**
 * Response headers for browsers that do not send `Sec-Fetch-Site`. They hide the response from other origins, and
 * prevent it from running as a script unless it has a script content type.
 */
export const sameOriginHeaders: Readonly<Record<string, string>> = {
  'cross-origin-resource-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
};

/** Whether the request comes from a browser. Every browser's User-Agent starts with `Mozilla/`. */
export function isBrowser(headers: HttpHeaders): boolean {
  const agent = headers['user-agent'];
  return typeof agent === 'string' && agent.startsWith('Mozilla/');
}

/**
 * Rejects requests whose Origin is another site, because any page can POST to any server without a preflight. The host
 * must also be localhost or an IP address, because a name rebound to 127.0.0.1 counts as the same origin. Only browsers
 * send an Origin.
 */
export function checkOrigin(origin: string | undefined, host: string | undefined): void {
  if (origin === undefined) return;
  let originHost: string | undefined;
  try {
    originHost = new URL(origin).host;
  } catch {
    originHost = undefined;
  }
  const name = hostnameOf(host ?? '');
  const isOwnName = name === 'localhost' || isIP(name) !== 0;
  if (originHost === undefined || originHost !== host || !isOwnName)
    throw new DcacheError(
      'forbidden',
      `rejected a cross-origin request from ${JSON.stringify(origin.slice(0, maxQuotedLength))} to ` +
        `${JSON.stringify((host ?? '').slice(0, maxQuotedLength))}; only same-origin requests are allowed`,
    );
}

/**
 * Checks the origin of Redis commands, where even a GET can write. Browsers send no Origin for links and images, so
 * without tokens they must use POST. With tokens, the web UI may use any host name, because DNS rebinding does not give
 * a page a token.
 */
export function checkCommandOrigin(method: string, headers: HttpHeaders, hasTokens: boolean): void {
  const origin = headers['origin']?.toString();
  const host = headers['host']?.toString();
  if (hasTokens && (origin === `https://${host}` || origin === `http://${host}`)) return;
  checkOrigin(origin, host);
  if (!hasTokens && method === 'GET' && (isBrowser(headers) || headers['sec-fetch-site'] !== undefined))
    throw new DcacheError('forbidden', 'without a token, a browser must send commands with POST');
}
