/**
 * Waits for `count` turns of the event loop. Default 2: all pending callbacks, and those that they schedule. Use it to
 * check that something does not happen. To wait for something that should happen, use `until`.
 */
export async function turn(count = 2): Promise<void> {
  for (let i = 0; i < count; i++) await new Promise<void>((resolve) => setImmediate(resolve));
}
