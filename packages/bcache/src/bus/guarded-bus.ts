import { CacheError } from '../errors.js';
import { callForeign, toError } from '../events/foreign.js';
import { type Bus, noStats } from './bus.js';

/**
 * Guards a bus of the application. If one of its methods throws, the cache continues: messages may be lost, and the
 * replicator repairs this. `onFault` gets each error once, until another one occurs.
 *
 * An invalid message is reported and ignored. Its error does not reach the bus, where it could end the process.
 */
export function guardBus(bus: Bus, onFault: (error: Error) => void): Bus {
  let reported = '';
  const report = (fault: unknown): void => {
    const error = toError(fault);
    if (error.message !== reported) onFault(error);
    reported = error.message;
  };
  return {
    // Rejects if the bus does, because the cache needs a started bus.
    start: (handlers, settings) =>
      bus.start(
        {
          ...handlers,
          message: (from, bytes) => {
            try {
              handlers.message(from, bytes);
            } catch (cause) {
              const message = `a message of peer '${from}' was ignored: ${toError(cause).message}`;
              onFault(new CacheError('nonsense', message, { cause }));
            }
          },
        },
        settings,
      ),
    members: () => callForeign(() => bus.members(), report) ?? [],
    broadcast: (bytes) => callForeign(() => bus.broadcast(bytes), report),
    send: (to, bytes) => callForeign(() => bus.send(to, bytes), report),
    ...(bus.search && { search: () => callForeign(() => bus.search?.(), report) }),
    stats: () => callForeign(() => bus.stats(), report) ?? noStats,
    stop: async (timeoutMs) => {
      try {
        await bus.stop(timeoutMs);
      } catch (fault) {
        report(fault);
      }
    },
  };
}
