import { askAt, type QuestionPort } from '@dcache/base/data-directory';
import type { Server } from 'dcache/embedding/worker';
import type { Question } from './resolved-options.js';

/** Returns the text of a response. */
export type QueryHandler = (question: Question) => Promise<string>;

/**
 * Serves a server's status and metrics. Process metrics are omitted, because the application may export the same names.
 */
export function queryHandlerOf(server: Server): QueryHandler {
  return async (question) => {
    if (question === 'status') return JSON.stringify(server.status());
    const { text } = await server.metrics();
    return text.split(/^(?=# HELP (?:process|nodejs)_)/m, 1)[0]!;
  };
}

export function askOwner(
  port: QuestionPort,
): (question: Question | 'http' | `tls ${boolean} ${string}` | `open ${number} ${string}`) => Promise<string> {
  return (question) => askAt(port, question);
}
