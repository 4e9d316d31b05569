import type { Logger } from '#base';
import { fromUtf8 } from '#base';
import type { SerfCore } from './core/serf.ts';
import type { KeyManager } from './keys.ts';
import type { IncomingQuery } from './query.ts';
import { encodeConflictResponse, encodeKeyResponse, type KeyResponse } from './wire/internal.ts';

/** Name prefix of Serf's internal queries, which are not passed to the application. */
const prefix = '_serf_';

export function isInternalQuery(name: string): boolean {
  return name.startsWith(prefix);
}

export interface InternalQueryContext {
  readonly core: SerfCore;
  readonly keys: KeyManager;
  readonly logger: Logger;
  /** Maximum size of an encoded response. */
  readonly maxResponseBytes: number;
}

/** Upper bound for the size of a response without its payload. */
const responseOverheadBytes = 300;

/** Responds to one of Serf's own queries: a ping, a name conflict vote or a key operation. */
export function handleInternalQuery(query: IncomingQuery, context: InternalQueryContext): void {
  const { core, keys, logger } = context;
  switch (query.name) {
    case '_serf_ping':
      // The ack was already sent. Nothing else is needed.
      break;
    case '_serf_conflict': {
      const name = fromUtf8(query.payload);
      // The members with this name are the subject of the vote, so they do not vote.
      if (name === core.self.name) return;
      respond(query, encodeConflictResponse(core.roster.get(name), core.roster.endpoint(name)), logger);
      break;
    }
    case '_serf_install-key':
    case '_serf_use-key':
    case '_serf_remove-key':
    case '_serf_list-keys':
      keys.answer(query.name, query.payload).then(
        (response) => respond(query, encodeToFit(response, context.maxResponseBytes), logger),
        (error: Error) => logger.warn({ query: query.name, error: error.message }, 'failed to respond to a key query'),
      );
      break;
    default:
      logger.warn({ query: query.name, from: query.from }, 'ignored an unknown internal query');
  }
}

/** Encodes a key response, dropping keys from the end until it fits. The response's message notes any truncation. */
function encodeToFit(response: KeyResponse, maxResponseBytes: number): Uint8Array {
  let keyCount = response.keys.length;
  for (;;) {
    const message =
      keyCount === response.keys.length ? response.message : `truncated to ${keyCount} of ${response.keys.length} keys`;
    const payload = encodeKeyResponse({ ...response, keys: response.keys.slice(0, keyCount), message });
    if (payload.length + responseOverheadBytes <= maxResponseBytes || keyCount === 0) return payload;
    keyCount--;
  }
}

function respond(query: IncomingQuery, payload: Uint8Array, logger: Logger): void {
  try {
    query.respond(payload);
  } catch (error) {
    logger.warn({ query: query.name, error: (error as Error).message }, 'failed to respond to an internal query');
  }
}
