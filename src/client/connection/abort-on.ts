import { setMaxListeners } from 'node:events';

/**
 * Aborts `controller` when one of the signals aborts, until the returned function is called. `AbortSignal.any` cannot be
 * undone, so it would keep memory in a long-lived signal for each finished stream.
 */
export function abortOn(controller: AbortController, ...signals: (AbortSignal | undefined)[]): () => void {
  const sources = signals.filter((signal) => signal !== undefined);
  const abort = (): void => controller.abort(sources.find(({ aborted }) => aborted)!.reason);
  for (const source of sources) {
    // Thousands of streams may share a signal, so disable the listener leak warning.
    setMaxListeners(0, source);
    source.addEventListener('abort', abort);
  }
  if (sources.some(({ aborted }) => aborted)) abort();
  return () => {
    for (const source of sources) source.removeEventListener('abort', abort);
  };
}
