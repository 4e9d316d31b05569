import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { text } from 'node:stream/consumers';
import type { Server } from 'dcache/embedding/worker';
import type { ClientListener } from './client-listener.js';
import type { Question } from './resolved-options.js';

/** Returns the text of an answer. */
export type Answerer = (question: Question) => Promise<string>;

/** Where the process that runs a node answers the others. Only those that can read its folder know the key. */
export interface QuestionPort {
  readonly port: number;
  readonly key: string;
}

const host = '127.0.0.1';
/** Time limit for a silent connection, in milliseconds. */
const silentMs = 5_000;

/** The metrics lack those of the process, because the application may have the same names in its own. */
export function answersOf(server: Server): Answerer {
  return async (question) => {
    if (question === 'status') return JSON.stringify(server.status());
    const { text } = await server.metrics();
    return text.split(/^(?=# HELP (?:process|nodejs)_)/m, 1)[0]!;
  };
}

/**
 * Answers one line on each connection: `KEY QUESTION`, or `KEY open PORT HOST`, whose answer is an error or empty. The port of the node
 * cannot do it, because it may serve no HTTP.
 */
export async function answerSiblings(
  answer: Answerer,
  clientListener: ClientListener,
): Promise<{ readonly at: QuestionPort; close(): void }> {
  const key = randomUUID();
  const respond = async ([question, port, address]: readonly string[]): Promise<string> => {
    if (question === 'status' || question === 'metrics') return answer(question);
    if (question !== 'open') throw new Error('the question of a later version');
    return clientListener.open(Number(port), address).then(
      () => '',
      (error: Error) => error.message,
    );
  };
  const server = createServer((socket) => {
    socket.on('error', () => {}).setTimeout(silentMs, () => socket.destroy());
    socket.once('data', (line) => {
      const [given, ...words] = String(line).trimEnd().split(' ');
      if (given !== key) return void socket.destroy();
      respond(words).then(
        (body) => socket.end(JSON.stringify(body)),
        () => socket.destroy(),
      );
    });
  });
  server.maxConnections = 256;
  await once(server.listen({ host, port: 0, exclusive: true }), 'listening');
  server.on('error', () => {});
  return { at: { port: (server.address() as AddressInfo).port, key }, close: () => void server.close() };
}

/** A process of version 0.3.0 has no such port. It has announced itself when it was ready. */
export function askOwner(
  at: QuestionPort | undefined,
): (question: Question | `open ${number} ${string}`) => Promise<string> {
  return async (question) => {
    if (!at) return question === 'status' ? '{"isReady":true}' : '';
    const socket = connect(at.port, host).setTimeout(silentMs, () => socket.destroy());
    socket.write(`${at.key} ${question}\n`);
    // JSON, so that an incomplete answer is an error.
    return JSON.parse(await text(socket)) as string;
  };
}
