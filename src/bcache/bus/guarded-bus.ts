import { CacheError } from '../errors.ts';
import { callSafely, toError } from '../events/foreign.ts';
import { type Bus, noStats } from './bus.ts';

/**
 * Wraps an application-provided bus so that its exceptions cannot break the cache. Messages may be lost, which the
 * replicator repairs. `onFault` receives the bus's errors, without consecutive duplicates.
 *
 * Every invalid message is also reported to `onFault`, and then ignored. Its error is not thrown to the bus, where it
 * could crash the process.
 */
export function guardBus(bus: Bus, onFault: (error: Error) => void): Bus {
  let lastErrorMessage = '';
  const report = (fault: unknown): void => {
    const error = toError(fault);
    if (error.message !== lastErrorMessage) onFault(error);
    lastErrorMessage = error.message;
  };
  return {
    // Errors from `start` are propagated, because the cache needs a running bus.
    start: (handlers, settings) =>
      bus.start(
        {
          ...handlers,
          message: (from, bytes) => {
            try {
              handlers.message(from, bytes);
            } catch (cause) {
              const message = `ignored a message from peer '${from}': ${toError(cause).message}`;
              onFault(new CacheError('nonsense', message, { cause }));
            }
          },
        },
        settings,
      ),
    members: () => callSafely(() => bus.members(), report) ?? [],
    broadcast: (bytes) => callSafely(() => bus.broadcast(bytes), report),
    send: (to, bytes, isUrgent) => callSafely(() => bus.send(to, bytes, isUrgent), report),
    ...(bus.search && { search: () => callSafely(() => bus.search?.(), report) }),
    stats: () => callSafely(() => bus.stats(), report) ?? noStats,
    stop: async (timeoutMs) => {
      try {
        await bus.stop(timeoutMs);
      } catch (fault) {
        report(fault);
      }
    },
  };
}
