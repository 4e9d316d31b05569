import { once } from 'node:events';
import { createServer } from 'node:net';

const given = new Set();

/** Below the ports that the system gives to connections, so that it stays free while an instance restarts. */
export async function freePort() {
  for (;;) {
    // `@dcache/testing` reserves ports from 20000 for tests that run at the same time, and fetch refuses the port 10080.
    const port = 10_100 + Math.floor(Math.random() * 9_900);
    if (given.has(port)) continue;
    given.add(port);
    const server = createServer().listen(port);
    const isFree = await once(server, 'listening').catch(() => false);
    await new Promise((done) => server.close(done));
    if (isFree) return port;
  }
}
