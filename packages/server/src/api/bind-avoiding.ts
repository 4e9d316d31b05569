import { once } from 'node:events';
import { createServer, type Server } from 'node:net';

/**
 * Calls `bind`, which binds `port`. If that is 0, the system could choose one of the `fixedPorts` that the node binds
 * later, so they are occupied in the meantime.
 */
export async function bindAvoiding<Result>(
  host: string,
  port: number,
  fixedPorts: readonly (number | undefined)[],
  bind: () => Promise<Result>,
): Promise<Result> {
  const placeholders: Server[] = [];
  try {
    for (const fixed of port === 0 ? fixedPorts.filter(Boolean) : []) {
      const server = createServer((socket) => socket.destroy());
      placeholders.push(server);
      // The system does not choose an unavailable port either, and the real attempt to bind it reports the error.
      await once(server.listen({ host, port: fixed, exclusive: true }), 'listening').catch(() => {});
    }
    return await bind();
  } finally {
    for (const server of placeholders) server.close();
  }
}
