/** Prevents an exception in a client input handler from crashing the process. */
export interface Guard {
  /** If `handler` throws, logs the cause and calls `onError`. */
  run(source: 'client', handler: () => void, onError?: (error: Error) => void): void;
}
