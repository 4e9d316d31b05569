import type { Agent, AgentOptions, IncomingHttpHeaders, IncomingMessage, OutgoingHttpHeaders } from 'node:http';

export interface HttpRequest {
  readonly method: string;
  readonly headers: OutgoingHttpHeaders;
  readonly chunks?: readonly Uint8Array[];
  /** Default: a direct connection for this request alone. */
  readonly agent?: Agent;
  readonly signal?: AbortSignal | undefined;
}

export interface HttpResponse {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
}

/** A request fails if no data is transferred for this many milliseconds. */
const idleTimeoutMs = 15_000;
/** Maximum response size, which is larger than any backup object. */
const maxBodyBytes = 256 * 1_048_576;

const moduleOf = ({ protocol }: URL) =>
  protocol === 'https:' ? process.getBuiltinModule('node:https') : process.getBuiltinModule('node:http');

/** Returns the proxy variables, if they are enabled. */
function proxyEnvOf(url: URL): object | undefined {
  return (moduleOf(url).globalAgent as { readonly options?: { readonly proxyEnv?: object } }).options?.proxyEnv;
}

/** Creates a keep-alive agent that uses a proxy exactly when Node.js's default agent does. */
export function createAgent(url: URL): Agent {
  return new (moduleOf(url).Agent)({
    keepAlive: true,
    timeout: idleTimeoutMs,
    proxyEnv: proxyEnvOf(url),
  } as AgentOptions);
}

/** Returns proxy advice to append to a connection error. It omits the proxy's URL, which may contain a password. */
export function proxyAdvice(url: URL): string {
  const name = `${url.protocol.slice(0, -1)}_proxy`;
  const variable = [name, name.toUpperCase()].find((candidate) => process.env[candidate]);
  if (!variable) return '';
  return proxyEnvOf(url)
    ? `; check the proxy settings in ${variable} and NO_PROXY`
    : `; the proxy in ${variable} is used only with NODE_USE_ENV_PROXY=1`;
}

/**
 * Sends one request without following redirects. It uses `node:http` instead of `fetch`, which would copy each body and
 * load a second parser.
 */
export function sendHttpRequest(url: URL, { chunks = [], ...options }: HttpRequest): Promise<HttpResponse> {
  return new Promise((resolve, reject) => {
    const request = moduleOf(url).request(url, { agent: false, ...options, timeout: idleTimeoutMs });
    request.on('error', reject);
    request.on('timeout', () => request.destroy(new Error(`no data received for ${idleTimeoutMs} ms`)));
    request.on('response', (response) => {
      readBody(response).then((body) => {
        // The server has responded before the end of the request.
        if (!request.writableFinished) request.destroy();
        resolve({ status: response.statusCode!, headers: response.headers, body });
      }, reject);
    });
    for (const chunk of chunks) request.write(chunk);
    request.end();
  });
}

async function readBody(response: IncomingMessage): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of response as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    if (bytes > maxBodyBytes) throw new Error(`the response exceeds ${maxBodyBytes} bytes`);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks, bytes);
}
