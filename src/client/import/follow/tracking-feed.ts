import { ServerError } from '#protocol';
import { listOf, textOf } from '../../redis/wire.ts';
import type { Source } from '../source/source.ts';
import type { Changes, Feed } from './changes.ts';

const pingMs = 500;

/**
 * Detects changed keys with `CLIENT TRACKING`, which requires Redis 6 but no admin permissions. Returns the server's
 * error if it rejects tracking.
 */
export async function openTrackingFeed(source: Source, address: string, changes: Changes): Promise<Feed | ServerError> {
  const wire = await source.connect(address);
  wire.interceptReply = (reply) => {
    const [kind, , keys] = listOf(reply);
    if (textOf(kind) !== 'message') return false;
    // A message without keys follows FLUSHALL and FLUSHDB.
    if (!Array.isArray(keys)) changes.needsPass = true;
    for (const key of listOf(keys)) changes.add(address, key as Uint8Array);
    return true;
  };
  let [reply] = await wire.send([['CLIENT', 'ID']]);
  for (const args of [
    ['CLIENT', 'TRACKING', 'ON', 'BCAST', 'REDIRECT', textOf(reply)],
    ['SUBSCRIBE', '__redis__:invalidate'],
  ])
    if (!(reply instanceof ServerError)) [reply] = await wire.send([args]);
  if (reply instanceof ServerError) {
    wire.close();
    return reply;
  }
  // Changes made before this connection was opened are not reported, so all keys in the source must be scanned.
  changes.needsPass = true;
  // Ping regularly, because proxies close idle connections. Failures are ignored here and surface in `catchUp`.
  const timer = setInterval(() => wire.send([['PING']]).catch(() => {}), pingMs);
  return {
    catchUp: async () => {
      await wire.call('PING');
    },
    close: () => {
      clearInterval(timer);
      wire.close();
    },
  };
}
