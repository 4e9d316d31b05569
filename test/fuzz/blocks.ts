// Looks for requests that block the event loop of a node for so long that its followers would elect another leader.

import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { connect, type Socket } from 'node:net';
import { defaultLimits } from '#protocol';
import { Finding } from './finding.ts';
import { fillCommands } from './generator.ts';
import { describeRequest, type LargeCase, type LargeRequest, textOf } from './large-cases.ts';
import { grpcCall } from './native-requests.ts';
import { observe, resp } from './observers.ts';
import { type NodeLimits, WatchedNode } from './watched-node.ts';
import { type Words, wordsOf } from './words.ts';

/** The shortest election timeout. */
const maxBlockMs = 1_000;
/** The time for which followers wait after an announcement. */
const maxBulkMs = 5_000;
const limits: NodeLimits = { ...defaultLimits, maxStepCpuMs: 60_000, maxMemoryBytes: 3_072 * 1_048_576 };

/** Runs large cases, each on a new node with the default limits. */
export class BlockSearch {
  readonly #program: string | undefined;
  requests = 0;
  /** The longest block of each request, in milliseconds of CPU time. Only the five highest are kept. */
  longest: readonly { readonly ms: number; readonly what: string }[] = [];
  /** The longest block of a bulk write. */
  longestBulkMs = 0;

  constructor(program?: string) {
    this.#program = program;
  }

  /** Returns a report if a check fails. A block must occur in two runs, because a collection of garbage can prolong one. */
  async run(tested: LargeCase, name: string): Promise<string | undefined> {
    const first = await this.#attempt(tested, name);
    const finding = first?.check === 'block' ? await this.#attempt(tested, name) : first;
    if (!finding) return undefined;
    const requests = tested.requests.slice(0, (finding.step ?? -1) + 1).map(describeRequest);
    const lines = [`observers: ${tested.observers.join('; ') || 'none'}`, ...requests];
    return `${name} fails the check "${finding.check}": ${finding.message}\n\n${lines.join('\n')}\n`;
  }

  async #attempt({ observers, requests }: LargeCase, name: string): Promise<Finding | undefined> {
    const node = await WatchedNode.start(this.#program, limits);
    const sockets: Socket[] = [];
    let step: number | undefined;
    const measure = async (what: string, act: () => Promise<unknown>, isBulkWrite = false): Promise<void> => {
      node.beginStep();
      await act();
      await node.idle();
      node.check();
      const ms = Math.round(node.takeLongestBlockMs());
      const all = [...this.longest, { ms, what: `${name}: ${what.slice(0, 120)}` }];
      if (isBulkWrite) this.longestBulkMs = Math.max(this.longestBulkMs, ms);
      else this.longest = all.sort((one, other) => other.ms - one.ms).slice(0, 5);
      if (ms >= (isBulkWrite ? maxBulkMs : maxBlockMs))
        throw new Finding('block', `${ms} ms of CPU time in one turn of the event loop`);
    };
    try {
      await send(node.port, fillCommands.map(resp).join(''), 'RESP');
      // The start is no request.
      await node.idle();
      node.takeLongestBlockMs();
      await measure('observers begin', async () => {
        for (const one of observers) sockets.push(await observe(node.port, one));
      });
      for (const [at, request] of requests.entries()) {
        step = at;
        this.requests++;
        await measure(
          describeRequest(request),
          () =>
            request.door === 'gRPC'
              ? call(node.port, wordsOf(request.draft))
              : send(node.port, textOf(request), request.door),
          request.isBulkWrite,
        );
      }
      await measure('observers end', async () => sockets.map((socket) => socket.destroy()));
      return undefined;
    } catch (error) {
      if (error instanceof Finding) return Object.assign(error, { step });
      throw error;
    } finally {
      for (const socket of sockets) socket.destroy();
      await node.stop();
    }
  }
}

/** Resolves when the node has closed the connection. The end of its input also ends a command that waits. */
async function send(port: number, text: string, door: LargeRequest['door']): Promise<void> {
  const socket = connect(port, '127.0.0.1').resume();
  socket.write(text, 'latin1');
  if (door === 'RESP') socket.end();
  // A watch has no end.
  if (text.startsWith('GET /-/watch')) socket.once('data', () => socket.destroy());
  // The node resets the connection of a request that is too large.
  await once(socket, 'close').catch(() => {});
}

/** Resolves at the end of a call, or at the first message of a watch. */
async function call(port: number, words: Words): Promise<void> {
  const { path, message } = grpcCall(words);
  const session = connectHttp2(`http://127.0.0.1:${port}`).on('error', () => {});
  const stream = session.request({
    ':method': 'POST',
    ':path': path,
    'content-type': 'application/grpc',
    te: 'trailers',
  });
  stream
    .on('error', () => {})
    .resume()
    .end(message);
  if (path.endsWith('Watch')) stream.once('data', () => stream.close());
  await once(stream, 'close').catch(() => {});
  session.destroy();
}
