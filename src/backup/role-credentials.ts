/*
 * Fetches temporary role credentials on ECS or EKS. A source is used only if its environment variable is set, so no
 * address is ever probed. Using the AWS SDK for these two requests would add its whole client to every application's
 * bundle.
 */
import { readFile } from 'node:fs/promises';
import { ArgumentError, isLoopback } from '#base';
import type { Environment } from './credentials.ts';
import { createAgent, type HttpRequest, sendHttpRequest } from './http-exchange.ts';
import { xmlElementTexts } from './s3-client.ts';
import type { Credentials, CredentialsProvider } from './storage.ts';

const maxSummaryLength = 80;
const ecsAgent = '169.254.170.2';
/** The ECS and EKS agents run on the local machine, so a token may be sent to them without TLS. */
const localAgentHosts = [ecsAgent, '169.254.170.23', 'fd00:ec2::23'];

/**
 * Returns a provider for the role that the environment configures, or undefined if there is none. `sts` is the default
 * address of the token service. Throws a `TypeError` for an invalid or insecure URL.
 */
export function roleProviderFromEnv(
  env: Environment,
  sts: string,
  signal: AbortSignal | undefined,
): CredentialsProvider | undefined {
  if (env['AWS_ROLE_ARN'] && env['AWS_WEB_IDENTITY_TOKEN_FILE']) {
    const variable = env['AWS_ENDPOINT_URL_STS'] ? 'AWS_ENDPOINT_URL_STS' : 'AWS_ENDPOINT_URL';
    const url = checkedUrl(env[variable] || sts, variable);
    return () => fetchWebIdentityCredentials(url, env, signal);
  }
  // As in the AWS SDK, the relative URI has priority over the full one, and the token file over the token.
  const path = env['AWS_CONTAINER_CREDENTIALS_RELATIVE_URI'];
  const address = path ? `http://${ecsAgent}${path}` : env['AWS_CONTAINER_CREDENTIALS_FULL_URI'];
  if (!address) return undefined;
  const url = checkedUrl(address, `AWS_CONTAINER_CREDENTIALS_${path ? 'RELATIVE' : 'FULL'}_URI`);
  return () => fetchContainerCredentials(url, env, signal);
}

function checkedUrl(text: string, variable: string): URL {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  // Remove the brackets around an IPv6 address.
  const host = url?.hostname.replace(/^\[|\]$/g, '') ?? '';
  if (url?.protocol === 'https:' || (url?.protocol === 'http:' && (isLoopback(host) || localAgentHosts.includes(host))))
    return url;
  throw new ArgumentError(
    `${variable} must be an https:// URL, or an http:// URL for a loopback address or the ECS or EKS agent`,
  );
}

/**
 * Fetches credentials for an ECS task role or EKS Pod Identity. Rereads the token file, because the host rotates it.
 */
async function fetchContainerCredentials(
  url: URL,
  env: Environment,
  signal: AbortSignal | undefined,
): Promise<Credentials> {
  const file = env['AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE'];
  const token = (file ? await readFile(file, 'utf8') : env['AWS_CONTAINER_AUTHORIZATION_TOKEN'])?.trim();
  return requestCredentials(url, { method: 'GET', headers: token ? { authorization: token } : {}, signal }, (text) => {
    const { AccessKeyId, SecretAccessKey, Token, Expiration } = JSON.parse(text);
    return [AccessKeyId, SecretAccessKey, Token, Expiration];
  });
}

/** Fetches credentials for a Kubernetes service account's role. The request needs no signature. */
async function fetchWebIdentityCredentials(
  url: URL,
  env: Environment,
  signal: AbortSignal | undefined,
): Promise<Credentials> {
  const form = new URLSearchParams({
    Action: 'AssumeRoleWithWebIdentity',
    Version: '2011-06-15',
    RoleArn: env['AWS_ROLE_ARN']!,
    RoleSessionName: env['AWS_ROLE_SESSION_NAME'] || 'dcache',
    WebIdentityToken: (await readFile(env['AWS_WEB_IDENTITY_TOKEN_FILE']!, 'utf8')).trim(),
  });
  const body = Buffer.from(String(form));
  const headers = { 'content-type': 'application/x-www-form-urlencoded', 'content-length': body.length };
  return requestCredentials(url, { method: 'POST', headers, chunks: [body], agent: createAgent(url), signal }, (xml) =>
    ['AccessKeyId', 'SecretAccessKey', 'SessionToken', 'Expiration'].map((name) =>
      xmlElementTexts(xml, name)[0]?.trim(),
    ),
  );
}

/** Requests credentials. `parse` extracts the access key ID, secret key, session token and expiry, in that order. */
async function requestCredentials(
  url: URL,
  request: HttpRequest,
  parse: (text: string) => (string | undefined)[],
): Promise<Credentials> {
  const { status, body } = await sendHttpRequest(url, request);
  try {
    const [accessKeyId, secretAccessKey, sessionToken, expiry] = parse(String(body));
    if (status === 200 && accessKeyId && secretAccessKey)
      return { accessKeyId, secretAccessKey, sessionToken, expiration: expiry ? new Date(expiry) : undefined };
  } catch {
    // Discard the parser's error, which would quote a response that may contain a secret.
  }
  const summary = [status, ...xmlElementTexts(String(body), 'Code')].join(' ').slice(0, maxSummaryLength);
  throw new Error(`${url.origin} returned ${summary} without credentials; check the role and its trust policy`);
}
