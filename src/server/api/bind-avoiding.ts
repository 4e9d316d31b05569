import { once } from 'node:events';
import { createServer, type Server } from 'node:net';

/**
 * Calls `bind`, which binds `port`. If `port` is 0, temporarily reserves the `fixedPorts` that the node will bind
 * later, so that the operating system cannot assign one of them.
 */
export async function bindAvoiding<Result>(
  host: string,
  port: number,
  fixedPorts: readonly (number | undefined)[],
  bind: () => Promise<Result>,
): Promise<Result> {
  const placeholders: Server[] = [];
  try {
    for (const fixedPort of port === 0 ? fixedPorts.filter(Boolean) : []) {
      const server = createServer((socket) => socket.destroy());
      placeholders.push(server);
      // Ignore errors. An unavailable port cannot be assigned either, and the real bind will report the problem.
      await once(server.listen({ host, port: fixedPort, exclusive: true }), 'listening').catch(() => {});
    }
    return await bind();
  } finally {
    for (const server of placeholders) server.close();
  }
}
