// Fills a cluster through its Redis port, and waits until all nodes hold all keys.
import { once } from 'node:events';
import { connect } from 'node:net';
import { eventually } from '#testing';

/** Milliseconds until `count` requests are answered. Each connection sends one batch at a time. */
export async function load(port, perBatch, count, request, connections = 8) {
  const start = performance.now();
  let next = 0;
  await Promise.all(
    Array.from({ length: connections }, async () => {
      const socket = connect(port, '127.0.0.1');
      await once(socket, 'connect');
      while (next < count) {
        const batch = [];
        for (let i = 0; i < perBatch && next < count; i++) batch.push(request(next++));
        // The replies have different lengths. This ECHO marks the end of the batch.
        const mark = Buffer.from(`end-${next}\r\n`);
        socket.write(Buffer.concat([...batch, command('ECHO', `end-${next}`)]));
        for (let tail = Buffer.alloc(0); !tail.equals(mark);) {
          const [chunk] = await once(socket, 'data');
          tail = Buffer.concat([tail, chunk.subarray(-mark.length)]).subarray(-mark.length);
        }
      }
      socket.destroy();
    }),
  );
  return performance.now() - start;
}

export function command(...args) {
  const parts = [Buffer.from(`*${args.length}\r\n`)];
  for (const arg of args) parts.push(Buffer.from(`$${arg.length}\r\n`), Buffer.from(arg), Buffer.from('\r\n'));
  return Buffer.concat(parts);
}

/** Resolves when all nodes are ready and hold all keys. */
export function whole(nodes, keys) {
  return eventually(
    'all nodes hold all keys',
    async () => {
      for (const { rpc } of nodes) {
        const view = await (await fetch(`http://127.0.0.1:${rpc}/-/status`)).json();
        if (!view.isReady || view.servers.length !== nodes.length) return false;
        const metrics = await (await fetch(`http://127.0.0.1:${rpc}/-/metrics`)).text();
        if (!(Number(/store_entries (\d+)$/m.exec(metrics)?.[1]) >= keys)) return false;
      }
      return true;
    },
    300_000,
  );
}
