import { askAt, type QuestionPort } from '#base/data-directory';
import type { Server } from '#server/embedding/worker';
import type { NodeQuery } from './resolved-options.ts';

/** Runs a query, and resolves to the response text. */
export type QueryHandler = (query: NodeQuery) => Promise<string>;

/**
 * Serves a server's status and metrics. Process metrics are omitted, because the application may export the same names.
 */
export function queryHandlerOf(server: Server): QueryHandler {
  return async (query) => {
    if (query === 'status') return JSON.stringify(server.status());
    const { text } = await server.metrics();
    // The process metrics come last, so cut the text at the first of them.
    return text.split(/^(?=# HELP (?:process|nodejs)_)/m, 1)[0]!;
  };
}

/** Returns a function that sends queries to the process that hosts the node. `HostedNode` describes them. */
export function ownerQueryHandler(
  port: QuestionPort,
): (query: NodeQuery | 'http' | `tls ${boolean} ${string}` | `open ${number} ${string}`) => Promise<string> {
  return (query) => askAt(port, query);
}
