import { getFips } from 'node:crypto';
import type { Agent } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { AwsV4Signer } from 'aws4fetch';
import type { CredentialsCache } from './credentials.ts';
import { BackupError } from './errors.ts';
import { createAgent, type HttpResponse, proxyAdvice, sendHttpRequest } from './http-exchange.ts';
import { hashOf } from './record.ts';
import { type Content, type Credentials, sizeOf } from './storage.ts';

export interface S3ClientOptions {
  /** The backup location, for error messages. */
  readonly location: string;
  /** The URL of the bucket. */
  readonly base: URL;
  readonly region: string;
  readonly credentials: CredentialsCache;
  readonly signal?: AbortSignal | undefined;
}

export interface S3Request {
  readonly method: 'GET' | 'PUT' | 'DELETE';
  /** The object key, or the query string of a list request. */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly content?: Content;
  /** Whether a non-2xx response is a valid result. `code` is the error code in its XML body. */
  readonly accepts?: (status: number, code: string | undefined) => boolean;
}

/** The maximum delay before each retry. */
const retryDelaysMs = [100, 400, 1_200, 2_400];
/** Minimum delay after a 429. R2 allows one write per key per second, so an earlier retry would fail. */
const throttleDelayMs = 1_000;
/** How much of an error response is parsed, and how much of it is quoted in a message. */
const maxErrorBodyBytes = 4_096;
const maxSummaryLength = 200;
const maxSigningKeys = 8;
const notImplemented = 501;
const insufficientStorage = 507;

/** Signs, sends and retries requests to one bucket. */
export class S3Client {
  readonly #options: S3ClientOptions;
  readonly #signingKeys = new Map<string, ArrayBuffer>();
  #agent: Agent | undefined;

  constructor(options: S3ClientOptions) {
    this.#options = options;
  }

  /** Sends a request with retries. On failure, the `BackupError` says "cannot" followed by `operation`. */
  async send(operation: string, request: S3Request): Promise<HttpResponse> {
    const { location, base, signal, credentials } = this.#options;
    const headers = { ...request.headers, ...(request.content && (await checksumOf(request.content))) };
    let rejectedCredentials: Credentials | undefined;
    for (let attempt = 0; ; attempt++) {
      let usedCredentials: Credentials | undefined;
      let problem: string;
      // Stays 0 if there is no response.
      let status = 0;
      let isRetryable = true;
      let isFull = false;
      try {
        usedCredentials = await credentials(rejectedCredentials);
        const response = await this.#sendOnce({ ...request, headers }, usedCredentials);
        status = response.status;
        if (status >= 200 && status < 300) return response;
        const text = response.body.toString('utf8', 0, maxErrorBodyBytes);
        const [code] = xmlElementTexts(text, 'Code');
        if (request.accepts?.(status, code)) return response;
        problem = this.#describeError(request, response, text, code);
        isFull = status === insufficientStorage || /QuotaExceeded/.test(code ?? '');
        // If the credentials were rejected, retry once with fresh credentials.
        isRetryable = isTransient(status, code) || (isCredentialError(code) && !rejectedCredentials);
        if (isCredentialError(code)) rejectedCredentials = usedCredentials;
      } catch (error) {
        const { message, code } = error as NodeJS.ErrnoException;
        problem = usedCredentials
          ? `${base.origin} did not respond: ${message || code}${proxyAdvice(base)}`
          : `failed to get credentials: ${message || code}`;
      }
      const pauseMs = retryDelaysMs[attempt];
      if (!isRetryable || pauseMs === undefined || signal?.aborted)
        throw new BackupError(
          status === notImplemented ? 'unsupported' : 'storage',
          `${location}: cannot ${operation}: ${problem}`,
          {
            isFull,
          },
        );
      const minPauseMs = status === 429 ? throttleDelayMs : 0;
      const jitteredPauseMs = (pauseMs * (1 + Math.random())) / 2;
      // An abort only ends the pause. The next attempt reports it.
      await sleep(minPauseMs + jitteredPauseMs, undefined, { signal }).catch(() => {});
    }
  }

  /** Describes an error response, with advice if there is any. `text` is the start of its XML body. */
  #describeError(
    request: S3Request,
    { status, headers }: HttpResponse,
    text: string,
    code: string | undefined,
  ): string {
    // Replace control characters and line breaks, so that the server's text fits on one log line.
    const summary = [status, code, xmlElementTexts(text, 'Message')[0]].join(' ').replace(/[\p{C}\s]+/gu, ' ');
    const region = headers['x-amz-bucket-region']?.toString() ?? xmlElementTexts(text, 'Region')[0];
    const advice = adviceOf({ status, code, region }, request, this.#options);
    return `${this.#options.base.origin} returned ${summary.trim().slice(0, maxSummaryLength)}${advice ? `; ${advice}` : ''}`;
  }

  async #sendOnce({ method, path, headers, content }: S3Request, credentials: Credentials): Promise<HttpResponse> {
    const { base, region, signal } = this.#options;
    const { accessKeyId, secretAccessKey, sessionToken } = credentials;
    signal?.throwIfAborted();
    // Bound the cache, which gains a signing key for each day and each secret.
    if (this.#signingKeys.size > maxSigningKeys) this.#signingKeys.clear();
    const url = `${base.href}${path}`;
    const signedRequest = await new AwsV4Signer({
      method,
      url,
      service: 's3',
      region,
      accessKeyId,
      secretAccessKey,
      cache: this.#signingKeys,
      headers: { ...headers, 'x-amz-content-sha256': content?.sha256 ?? 'UNSIGNED-PAYLOAD' },
      ...(sessionToken && { sessionToken }),
    }).sign();
    this.#agent ??= createAgent(base);
    const chunks = content?.chunks ?? [];
    const signedHeaders = {
      ...Object.fromEntries(signedRequest.headers),
      ...(content && { 'content-length': sizeOf(chunks) }),
    };
    return sendHttpRequest(new URL(url), { method, headers: signedHeaders, chunks, agent: this.#agent, signal });
  }
}

/**
 * Whether an error is temporary. 409 means that two conditional writes conflicted, and that neither may have won. 429
 * and 503 mean that the object store is throttling requests.
 */
function isTransient(status: number, code: string | undefined): boolean {
  return [408, 409, 429].includes(status) || (status >= 500 && status !== notImplemented) || code === 'RequestTimeout';
}

function isCredentialError(code: string | undefined): boolean {
  return ['ExpiredToken', 'TokenRefreshRequired', 'InvalidToken', 'InvalidAccessKeyId'].includes(code ?? '');
}

/** Returns advice for an error response. `region` is the bucket's region, if the response includes it. */
function adviceOf(
  { status, code, region = '' }: { status: number; code: string | undefined; region: string | undefined },
  { method, path }: S3Request,
  options: S3ClientOptions,
): string | undefined {
  if (/^[\w-]{1,40}$/.test(region) && region !== options.region)
    return `the bucket is in ${region}, so add region=${region} to the URL`;
  if (status >= 300 && status < 400) return 'redirects are not followed, so check the region and the endpoint';
  if (status === notImplemented)
    return 'backups require an object store that supports conditional writes with If-None-Match (docs/backup.md#compatible-object-stores)';
  if (isCredentialError(code))
    return 'the credentials are invalid or have expired; credentials from environment variables are never renewed';
  if (code === 'RequestTimeTooSkewed') return "correct this machine's clock";
  const styleAdvice =
    options.base.pathname === '/'
      ? ''
      : '; an object store that expects the bucket in its host name needs style=virtual in the URL';
  if (status === 400) return `check the region and the credentials${styleAdvice}`;
  if (status === 404) return `check the endpoint, and create the bucket${styleAdvice}`;
  if (status !== 403) return undefined;
  const isRead = method === 'GET' && !path.startsWith('?');
  const permissions = isRead
    ? 'get objects and list the whole bucket; otherwise, missing objects are reported as forbidden'
    : 'get, put, delete and list objects';
  return `check the credentials: the backup needs permission to ${permissions}${styleAdvice}`;
}

/**
 * Returns the checksum header, which buckets with Object Lock require. Every object store supports MD5, whereas some
 * reject the newer headers. SHA-256 is used only in FIPS mode, which has no MD5.
 */
async function checksumOf({ chunks }: Content): Promise<Record<string, string>> {
  const [header, algorithm] = getFips() ? ['x-amz-checksum-sha256', 'sha256'] : ['content-md5', 'md5'];
  return { [header]: (await hashOf(chunks, algorithm)).digest('base64') };
}

const entities: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" };

/** Returns the text of all elements with this name. S3's responses need no further XML parsing. */
export function xmlElementTexts(xml: string, name: string): string[] {
  return [...xml.matchAll(new RegExp(`<${name}>([^<]*)</${name}>`, 'g'))].map(([, text]) =>
    text!.replace(/&(#x[\da-f]+|#\d+|\w+);/gi, (whole, entity: string) =>
      // A leading 0 turns `x41` into a hexadecimal literal, and leaves a decimal number unchanged.
      entity.startsWith('#') ? String.fromCharCode(Number(`0${entity.slice(1)}`)) : (entities[entity] ?? whole),
    ),
  );
}
