import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';

/** An S3 server for tests, on the loopback. */
export interface S3Server {
  /** The URL of a backup with this prefix, with the endpoint. */
  url(prefix: string): string;
  stop(): Promise<void>;
}

/** The credentials of all these servers. */
export const s3Env: Readonly<Record<string, string>> = {
  AWS_ACCESS_KEY_ID: 'test-access-key',
  AWS_SECRET_ACCESS_KEY: 'test-secret-key',
};

export interface S3Call {
  readonly method: string;
  /** Empty for a list. */
  readonly key: string;
  readonly headers: IncomingMessage['headers'];
}

/** A status to answer with, `drop` to close the connection, `lose` to do so after the request has had its effect, or nothing. */
export type S3Fault = number | 'drop' | 'lose' | undefined;

/** The four calls of S3 that a backup uses, in memory and with faults. It has the bucket `bucket`, and checks no signature. */
export class FakeS3 implements S3Server {
  readonly objects: Map<string, Buffer> = new Map();
  readonly calls: S3Call[] = [];
  /** Called before each request is handled. It can delay it. */
  fault: (call: S3Call) => S3Fault | Promise<S3Fault> = () => undefined;
  ignoresConditions = false;
  pageKeys = 3;
  /** Where a redirect leads. */
  location = '/';
  readonly #server = createServer((request, response) =>
    this.#serve(request, response).catch(() => response.destroy()),
  );

  static async start(): Promise<FakeS3> {
    const s3 = new FakeS3();
    await once(s3.#server.listen(0, '127.0.0.1'), 'listening');
    return s3;
  }

  get endpoint(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  url(prefix: string): string {
    return `s3://bucket/${prefix}?endpoint=${this.endpoint}`;
  }

  async stop(): Promise<void> {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const body = Buffer.concat(await request.toArray());
    const url = new URL(request.url!, 'http://s3');
    const [, bucket, ...path] = url.pathname.split('/');
    const call = { method: request.method!, key: path.join('/'), headers: request.headers };
    this.calls.push(call);
    const fault = await this.fault(call);
    if (fault === 'drop') return void response.destroy();
    const [status, answer] =
      typeof fault === 'number'
        ? failure(fault, 'Planted')
        : bucket === 'bucket'
          ? this.#answer(call, url.searchParams, body)
          : failure(404, 'NoSuchBucket');
    if (fault === 'lose') response.destroy();
    else response.writeHead(status, { location: this.location }).end(answer);
  }

  #answer({ method, key, headers }: S3Call, query: URLSearchParams, body: Buffer): Answer {
    const found = this.objects.get(key);
    if (key === '') return [200, this.#page(query)];
    if (method === 'GET') return found ? [200, found] : failure(404, 'NoSuchKey');
    if (method === 'DELETE') {
      this.objects.delete(key);
      return [204, ''];
    }
    if (found && headers['if-none-match'] === '*' && !this.ignoresConditions) return failure(412, 'PreconditionFailed');
    const sha256 = headers['x-amz-content-sha256'];
    if (sha256 !== 'UNSIGNED-PAYLOAD' && sha256 !== createHash('sha256').update(body).digest('hex'))
      return failure(400, 'XAmzContentSHA256Mismatch');
    this.objects.set(key, body);
    return [200, ''];
  }

  /** A token has characters that need escaping in XML and in a URL. */
  #page(query: URLSearchParams): string {
    const after = query.get('continuation-token')?.replace('&+= ', '') ?? query.get('start-after') ?? '';
    const keys = [...this.objects.keys()].filter((key) => key.startsWith(query.get('prefix')!) && key > after).sort();
    const page = keys.slice(0, this.pageKeys);
    const contents = page.map((key) => `<Contents><Key>${key}</Key></Contents>`).join('');
    const isTruncated = keys.length > page.length;
    const next = isTruncated ? `<NextContinuationToken>&amp;&#43;= ${page.at(-1)}</NextContinuationToken>` : '';
    return `<ListBucketResult><IsTruncated>${isTruncated}</IsTruncated>${contents}${next}</ListBucketResult>`;
  }
}

type Answer = readonly [status: number, body: string | Buffer];

function failure(status: number, code: string): Answer {
  return [status, `<Error><Code>${code}</Code></Error>`];
}
