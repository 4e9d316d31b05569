import type { Agent, IncomingMessage } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { AwsV4Signer } from 'aws4fetch';
import { BackupError } from './errors.js';
import { type Content, type Credentials, sizeOf } from './storage.js';

export interface S3ClientOptions {
  /** For messages. */
  readonly place: string;
  /** The URL of the bucket. */
  readonly base: URL;
  readonly region: string;
  readonly credentials: () => Promise<Credentials>;
  readonly signal?: AbortSignal | undefined;
}

export interface S3Request {
  readonly method: 'GET' | 'PUT' | 'DELETE';
  /** The key, or the query of a list. */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly content?: Content;
  /** Whether an answer other than 2xx is a result. `code` is that of its XML. */
  readonly accepts?: (status: number, code: string | undefined) => boolean;
}

export interface S3Response {
  readonly status: number;
  readonly body: Buffer;
}

/** The longest pauses before the retries, in milliseconds. They add up to more than the second that R2 wants between writes of a key. */
const retryMs = [100, 400, 1_200, 2_400];
/** A request fails if no byte moves for this long, in milliseconds. */
const idleMs = 15_000;
/** No object of a backup is this large. */
const maxBodyBytes = 256 * 1_048_576;

const advice: Readonly<Record<number, string>> = {
  301: 'redirects are not followed, so check the region and the endpoint',
  307: 'redirects are not followed, so check the region and the endpoint',
  400: 'check the region and the credentials',
  403: 'check the credentials and the clock; the backup needs to get, put, delete and list objects',
  404: 'check the endpoint, and create the bucket',
  501: 'the storage must support If-None-Match',
};

/**
 * Signs, sends and repeats requests to one bucket. It uses `node:http` instead of `fetch`, which would copy each body and load a second
 * parser. It follows no redirect, so it contacts only the endpoint.
 */
export class S3Client {
  readonly #options: S3ClientOptions;
  readonly #signingKeys = new Map<string, ArrayBuffer>();
  #agent: Agent | undefined;

  constructor(options: S3ClientOptions) {
    this.#options = options;
  }

  /** `what` completes "cannot" in the message of the `BackupError`. */
  async send(what: string, request: S3Request): Promise<S3Response> {
    const { place, base, signal } = this.#options;
    for (let attempt = 0; ; attempt++) {
      let fault: string;
      let mayPass = true;
      try {
        const response = await this.#sendOnce(request);
        const { status, body } = response;
        if (status >= 200 && status < 300) return response;
        const text = body.toString('utf8', 0, 4_096);
        const [code] = elementsOf(text, 'Code');
        if (request.accepts?.(status, code)) return response;
        const told = [status, code, elementsOf(text, 'Message')[0]].join(' ').replace(/[\p{C}\s]+/gu, ' ');
        fault = `answers ${told.trim().slice(0, 200)}${advice[status] ? `; ${advice[status]}` : ''}`;
        mayPass = isTransient(status, code);
      } catch (error) {
        const { message, code } = error as NodeJS.ErrnoException;
        fault = `gives no answer: ${message || code}`;
      }
      const pauseMs = retryMs[attempt];
      if (!mayPass || pauseMs === undefined || signal?.aborted)
        throw new BackupError('storage', `${place}: cannot ${what}: ${base.origin} ${fault}`);
      await sleep((pauseMs * (1 + Math.random())) / 2, undefined, { signal }).catch(() => {});
    }
  }

  async #sendOnce({ method, path, headers = {}, content }: S3Request): Promise<S3Response> {
    const { base, region, credentials, signal } = this.#options;
    signal?.throwIfAborted();
    const { accessKeyId, secretAccessKey, sessionToken } = await credentials();
    // Each day and each secret has its own key.
    if (this.#signingKeys.size > 8) this.#signingKeys.clear();
    const url = `${base.href}${path}`;
    const signed = await new AwsV4Signer({
      ...{ method, url, service: 's3', region, accessKeyId, secretAccessKey, cache: this.#signingKeys },
      headers: { ...headers, 'x-amz-content-sha256': content?.sha256 ?? 'UNSIGNED-PAYLOAD' },
      ...(sessionToken && { sessionToken }),
    }).sign();
    const http = base.protocol === 'https:' ? await import('node:https') : await import('node:http');
    this.#agent ??= new http.Agent({ keepAlive: true, timeout: idleMs });
    const chunks = content?.chunks ?? [];
    const all = { ...Object.fromEntries(signed.headers), ...(content && { 'content-length': sizeOf(chunks) }) };
    return new Promise((resolve, reject) => {
      const sent = http.request(url, { method, headers: all, agent: this.#agent, signal, timeout: idleMs });
      sent.on('error', reject);
      sent.on('timeout', () => sent.destroy(new Error(`nothing has arrived for ${idleMs} ms`)));
      sent.on('response', (response) => {
        bodyOf(response).then((body) => {
          // The storage has answered before the end of the request.
          if (!sent.writableFinished) sent.destroy();
          resolve({ status: response.statusCode!, body });
        }, reject);
      });
      for (const chunk of chunks) sent.write(chunk);
      sent.end();
    });
  }
}

/** 409 is a conflict of two conditional writes, of which neither may have won. 429 and 503 ask for a lower rate. */
function isTransient(status: number, code: string | undefined): boolean {
  return [408, 409, 429].includes(status) || (status >= 500 && status !== 501) || code === 'RequestTimeout';
}

async function bodyOf(response: IncomingMessage): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of response as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    if (bytes > maxBodyBytes) throw new Error(`the answer has more than ${maxBodyBytes} bytes`);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks, bytes);
}

const entities: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" };

/** The texts of all elements with this name. The answers of S3 need no more of XML. */
export function elementsOf(xml: string, name: string): string[] {
  return [...xml.matchAll(new RegExp(`<${name}>([^<]*)</${name}>`, 'g'))].map(([, text]) =>
    text!.replace(/&(#x[\da-f]+|#\d+|\w+);/gi, (whole, entity: string) =>
      entity.startsWith('#') ? String.fromCharCode(Number(`0${entity.slice(1)}`)) : (entities[entity] ?? whole),
    ),
  );
}
