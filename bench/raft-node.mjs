// A Raft node for benchmarks without the server. Its log is on disk or in memory, and it reaches its peers over TCP.
import { connect, createServer } from 'node:net';
import { join } from 'node:path';

const { DiskStorage, MemoryStorage, RaftNode } = await import('../src/raft/index.ts');
const { StreamTransport } = await import('../src/raft/test/stream-transport.ts');

/** Starts a node. Without a folder, its log is in memory. `dial(to, port)` connects it to the node with the id `to`. */
export async function startNode(id, folder, options) {
  const transport = new StreamTransport();
  const storage =
    folder === undefined
      ? new MemoryStorage()
      : await DiskStorage.open({ directory: join(folder, `n${id}`), nodeId: id });
  const node = new RaftNode({ id, storage, transport, ...options });
  node.on('fatal', (error) => {
    throw error;
  });
  await node.start();
  const server = createServer({ noDelay: true }, (socket) => {
    // The first byte contains the id of the dialing node. There is no authentication.
    socket.once('readable', () => transport.attach(socket.read(1)[0], socket));
  });
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve));
  const dial = (to, port) => {
    const socket = connect({ port, host: '127.0.0.1', noDelay: true }, () => {
      socket.write(Uint8Array.of(id));
      transport.attach(to, socket);
    });
  };
  return { node, port: server.address().port, dial };
}
