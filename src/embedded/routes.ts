import type { IncomingMessage, ServerResponse } from 'node:http';
import { pipeline, Readable } from 'node:stream';
import { ArgumentError, show } from '#base';
import type { FetchHandler, NodeHandler } from './options.ts';
import type { ResolvedOptions } from './resolved-options.ts';

/*
 * Proxies the node's `/-/…` paths under a route of the application. The node checks the secret on every request.
 * Cookies and the Origin header are not forwarded: another site cannot send the secret, and the node does not know the
 * application's host names.
 */

/** A request that the application has received. */
interface IncomingRequest {
  readonly method: string;
  readonly url: string;
  header(name: string): string | null | undefined;
  body(): Readable;
}

interface ProxyResponse {
  readonly status: number;
  readonly headers: Record<string, string>;
  readonly body: Readable;
}

const forwardedHeaders = ['authorization', 'accept', 'content-type', 'last-event-id', 'upstash-encoding'];
const hopByHopHeaders = new Set(['connection', 'keep-alive', 'transfer-encoding']);

/** The request handlers for one route, in the styles of `node:http` and the Fetch API. */
export class Routes {
  readonly #basePath: string;
  readonly #port: number;

  /** Creates the handlers for a route. Throws an `ArgumentError` if the node cannot serve under `path`. */
  constructor(path: string, config: ResolvedOptions, port: number) {
    if (typeof path !== 'string' || !/^\/[^?#]*$/.test(path))
      throw new ArgumentError(`path must be the full path of the route, such as '/admin/redis', got ${show(path)}`);
    if (!config.http) throw new ArgumentError('the web UI requires http: true');
    if (config.secret === undefined)
      throw new ArgumentError(
        'the web UI requires the secret option; without it, any visitor could read and change the data',
      );
    this.#basePath = parseRequestUrl(path)!.pathname.replace(/\/+$/, '');
    this.#port = port;
  }

  readonly forNode: NodeHandler = (request, response, next) => {
    const pendingResponse = this.#handle(toIncomingRequest(request));
    if (!pendingResponse && next) return next();
    void Promise.resolve(pendingResponse ?? notFound()).then((reply) => send(reply, response));
  };

  readonly forFetch: FetchHandler = async (request) => {
    const { method, url } = request;
    const body = (): Readable => Readable.from(request.body ?? []);
    const pendingResponse = this.#handle({ method, url, header: (name) => request.headers.get(name), body });
    const reply = await (pendingResponse ?? notFound());
    const { status, headers } = reply;
    if (status !== 204 && status !== 304)
      return new Response(Readable.toWeb(reply.body) as ReadableStream, { status, headers });
    // `Response` does not allow a body with these statuses. Drain the stream, so that its connection closes.
    reply.body.resume();
    return new Response(null, { status, headers });
  };

  /** Handles a request, or returns undefined if its path is outside this route. Never rejects. */
  #handle(incoming: IncomingRequest): Promise<ProxyResponse> | undefined {
    const url = parseRequestUrl(incoming.url);
    if (!url || !`${url.pathname}/`.startsWith(`${this.#basePath}/`)) return undefined;
    const path = url.pathname.slice(this.#basePath.length);
    // Redirect to `ui`, because the web UI uses relative links and some frameworks strip a trailing slash.
    if (path === '' || path === '/') {
      const location = path === '' ? `./${this.#basePath.split('/').at(-1)}/ui` : 'ui';
      return Promise.resolve({ status: 302, headers: { location }, body: Readable.from([]) });
    }
    return this.#forward(incoming, `/-${path === '/ui' ? '/' : path}${url.search}`).catch((error: Error) =>
      textResponse(503, `the embedded Redis is not responding: ${error.message}`),
    );
  }

  /** Proxies a request to the node on a new connection. An idle pooled connection would delay `stop`. */
  #forward(incoming: IncomingRequest, path: string): Promise<ProxyResponse> {
    const { method } = incoming;
    const headerEntries = forwardedHeaders.flatMap((name) =>
      incoming.header(name) ? [[name, incoming.header(name)!] as const] : [],
    );
    const target = {
      host: '127.0.0.1',
      port: this.#port,
      agent: false,
      method,
      path,
      headers: Object.fromEntries(headerEntries),
    };
    return new Promise((resolve, reject) => {
      // Importing `node:http` would also load Node.js's WebSocket client, which costs every application 15 MB.
      const http = process.getBuiltinModule('node:http');
      const request = http
        .request(target, (response) => {
          const entries = Object.entries(response.headers).filter(([name]) => !hopByHopHeaders.has(name));
          const headers = Object.fromEntries(entries) as ProxyResponse['headers'];
          resolve({ status: response.statusCode!, headers, body: response });
        })
        .on('error', reject);
      if (method !== 'POST' && method !== 'PUT') return void request.end();
      // Avoid `pipeline`, which would close the visitor's connection if the node rejects the request early.
      incoming
        .body()
        .on('error', (error) => request.destroy(error))
        .pipe(request);
    });
  }
}

/** Parses a request URL and resolves `.` and `..` segments, so that a request cannot escape its route. */
function parseRequestUrl(url: string): URL | undefined {
  const absolute = url.startsWith('/') ? `http://localhost${url}` : url;
  return URL.canParse(absolute) ? new URL(absolute) : undefined;
}

/** Adapts a Node.js request. Express strips the mount path from `url`, and its parsers may have consumed the body. */
function toIncomingRequest(
  request: IncomingMessage & { readonly originalUrl?: string; readonly body?: unknown },
): IncomingRequest {
  const { method = 'GET', originalUrl, url = '', headers, body = '' } = request;
  const serializeBody = (): string | Buffer =>
    typeof body === 'string' || Buffer.isBuffer(body) ? body : JSON.stringify(body);
  return {
    method,
    url: originalUrl ?? url,
    header: (name) => headers[name]?.toString(),
    body: () => (request.readableEnded ? Readable.from([serializeBody()]) : request),
  };
}

function send({ status, headers, body }: ProxyResponse, response: ServerResponse): void {
  if (response.headersSent || response.destroyed) return void body.destroy();
  pipeline(body, response.writeHead(status, headers), () => {});
}

function textResponse(status: number, text: string): ProxyResponse {
  return {
    status,
    headers: { 'content-type': 'text/plain; charset=utf-8' },
    body: Readable.from([Buffer.from(`${text}\n`)]),
  };
}

function notFound(): ProxyResponse {
  return textResponse(404, 'no such page');
}
