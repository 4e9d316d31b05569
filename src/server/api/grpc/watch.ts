import type { Logger } from '#base';
import type { StreamCall } from '#grpc';
import { type cacheServiceV1, type Limits, v1WatchResponse, type WatchUpdate, watchFilter } from '#protocol';
import type { OpenWatch, WatchSource } from '../../replica/watch/watch-service.ts';
import { toServiceError } from './unary.ts';

type WatchRequest = ReturnType<typeof cacheServiceV1.watch.requestDeserialize>;

/** Returns the handler for `dcache.v1.Cache/Watch`, which streams changes until the client cancels. */
export function watchCall(watches: WatchSource, limits: Limits, logger: Logger): (call: StreamCall) => void {
  return (call) => {
    const { prefix, keys, position } = call.request as WatchRequest;
    let watch: OpenWatch | undefined;
    // Sends one message at a time, so that a client that does not read needs little memory.
    const send = (update: WatchUpdate): Promise<void> =>
      new Promise((resolve) => void call.write(v1WatchResponse(update), () => resolve()));
    const run = async (): Promise<void> => {
      watch = await watches.open(watchFilter(prefix, keys, limits), position, call.connection);
      if (call.cancelled) watch.close();
      await watch.run(send);
    };
    call.on('cancelled', () => watch?.close());
    run().then(
      () => call.end(),
      (thrown) => {
        watch?.close();
        call.emit('error', toServiceError(thrown, logger));
      },
    );
  };
}
