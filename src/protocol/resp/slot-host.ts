import { fromUtf8 } from '#base';
import { RespMap } from './reply.ts';
import type { ServerReply } from './server-reply.ts';

const textOf = (reply: ServerReply | undefined): string => (reply instanceof Uint8Array ? fromUtf8(reply) : '');

/**
 * Returns a server's host from a `CLUSTER SLOTS` reply. An empty string means the queried host. `?` means that the
 * preferred endpoint is unknown, so this falls back to the IP address in the metadata, or undefined.
 */
export function hostInSlots([endpoint, , , metadata]: readonly ServerReply[]): string | undefined {
  if (textOf(endpoint) !== '?') return textOf(endpoint);
  const fields = metadata instanceof RespMap ? metadata.pairs.flat() : metadata;
  const texts = Array.isArray(fields) ? (fields as readonly ServerReply[]).map(textOf) : [];
  return texts.find((_, at) => at % 2 === 1 && texts[at - 1] === 'ip');
}
