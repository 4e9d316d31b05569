import { fromUtf8 } from '@dcache/base';
import { RespMap } from './reply.js';
import type { ServerReply } from './server-reply.js';

const textOf = (reply: ServerReply | undefined): string => (reply instanceof Uint8Array ? fromUtf8(reply) : '');

/**
 * The host of a server in the reply to `CLUSTER SLOTS`. Empty text means the host that was asked. A server with `?` lacks the
 * name that its cluster prefers, and can be on any host. Then its metadata has the IP address. Undefined if that is missing, too.
 */
export function hostInSlots([endpoint, , , metadata]: readonly ServerReply[]): string | undefined {
  if (textOf(endpoint) !== '?') return textOf(endpoint);
  const fields = metadata instanceof RespMap ? metadata.pairs.flat() : metadata;
  const texts = Array.isArray(fields) ? (fields as readonly ServerReply[]).map(textOf) : [];
  return texts.find((_, at) => at % 2 === 1 && texts[at - 1] === 'ip');
}
