import { parentPort, receiveMessageOnPort, workerData } from 'node:worker_threads';
import type { SharingMessage } from '@dcache/store';
import type { ThreadStart, ToThread } from './messages.js';
import { ThreadServer } from './thread-server.js';

// The entry of an I/O thread.
const port = parentPort!;
const start = workerData as ThreadStart;
const server = new ThreadServer(start, {
  post: (messages) => port.postMessage(messages),
  receive: () => receiveMessageOnPort(start.storePort)?.message as SharingMessage | undefined,
});
// The thread ends, because the main thread counts on each message.
port.on('messageerror', (error) => {
  throw error;
});
port.on('message', (messages: readonly ToThread[]) => {
  for (const message of messages) server.take(message);
});
