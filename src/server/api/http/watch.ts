import { once } from 'node:events';
import type { Writable } from 'node:stream';
import { encodeKey, type HttpKeysRequest, toDcacheError, type WatchUpdate } from '#protocol/commands';
import type { WatchSource } from '../../replica/watch/watch-service.ts';
import type { HttpExchange, ResponseHeaders } from './exchange.ts';

/** The response headers for server-sent events, which the HTML standard defines. */
const headers: ResponseHeaders = {
  'content-type': 'text/event-stream; charset=utf-8',
  'cache-control': 'no-store',
  // Prevents proxies from buffering the events.
  'x-accel-buffering': 'no',
  'x-content-type-options': 'nosniff',
};
/** Time after which a browser reconnects, in milliseconds. */
const retryMs = 1_000;

/**
 * Sends changes as events until the client disconnects or this node cannot continue the watch. Rejects if the watch
 * cannot begin.
 */
export async function serveWatch(
  { filter, position }: HttpKeysRequest & { readonly kind: 'watch' },
  watches: WatchSource,
  exchange: HttpExchange,
): Promise<void> {
  const watch = await watches.open(filter, position);
  let stream: Writable;
  try {
    stream = exchange.stream(200, headers);
  } catch (error) {
    watch.close();
    throw error;
  }
  const closeWatch = (): void => watch.close();
  stream.once('close', closeWatch).once('error', closeWatch);
  if (stream.destroyed) closeWatch();
  stream.write(`retry: ${retryMs}\n\n`);
  try {
    await watch.run(async (update) => {
      if (stream.write(toEvents(update)) || stream.destroyed) return;
      await once(stream, 'drain').catch(closeWatch);
    });
  } catch (thrown) {
    // Send the error as an SSE comment. The browser reconnects automatically, and resumes from the last position.
    stream.write(`: ${toDcacheError(thrown).message}\n\n`);
  } finally {
    watch.close();
    stream.end();
  }
}

function toEvents({ changes, position, hasGap }: WatchUpdate): string {
  const events = changes.map(({ kind, key, revision, position: eventId }) => {
    const data = { kind, ...(kind === 'clear' ? {} : { key: encodeKey(key) }), revision };
    return `id: ${eventId}\ndata: ${JSON.stringify(data)}\n\n`;
  });
  // `compacted` tells the client that it has missed changes. The final `id` line below completes this event.
  if (hasGap) events.push(`event: compacted\ndata: {"kind":"compacted"}\n`);
  // A message without data raises no event, but the browser remembers its ID. It also keeps the connection alive.
  return `${events.join('')}id: ${position}\n\n`;
}
