import { parentPort, workerData } from 'node:worker_threads';
import { claimHeap } from '#base';
import type { ThreadStart, ToThread } from './messages.ts';
import { ThreadServer } from './thread-server.ts';

// The entry point of an I/O thread.
claimHeap();
const port = parentPort!;
const server = new ThreadServer(workerData as ThreadStart, (messages) => port.postMessage(messages));
// Crash the thread, because the main thread relies on every message being handled.
port.on('messageerror', (error) => {
  throw error;
});
port.on('message', (messages: readonly ToThread[]) => {
  for (const message of messages) server.receive(message);
});
