// Another client, in a thread of its own. It writes a key every 2 ms, and reports its longest wait.
// A wait is counted in CPU time of the serving thread, so that other load on the machine hardly changes it.
import { once } from 'node:events';
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { isMainThread, parentPort, Worker } from 'node:worker_threads';
import { threadMs } from './stores.mjs';

let worker;

/** Returns the longest wait of another client during `work`, in milliseconds. */
export async function longestStall({ port, schedstat }, work) {
  worker ??= new Worker(new URL(import.meta.url));
  worker.postMessage({ port, schedstat });
  await once(worker, 'message');
  const failure = await work().then(
    () => undefined,
    (error) => error,
  );
  worker.postMessage('stop');
  const [longestMs] = await once(worker, 'message');
  if (failure) throw failure;
  return longestMs;
}

while (!isMainThread) {
  const [{ port, schedstat }] = await once(parentPort, 'message');
  const cpuMs = () => threadMs(schedstat);
  const socket = connect({ host: '127.0.0.1', port, noDelay: true });
  const write = () => {
    socket.write('*3\r\n$3\r\nSET\r\n$9\r\nbystander\r\n$1\r\n1\r\n');
    return once(socket, 'data');
  };
  await write();
  let isStopped = false;
  parentPort.once('message', () => (isStopped = true));
  parentPort.postMessage('started');
  let longestMs = 0;
  while (!isStopped) {
    const fromMs = cpuMs();
    await write();
    longestMs = Math.max(longestMs, cpuMs() - fromMs);
    await sleep(2);
  }
  socket.destroy();
  parentPort.postMessage(longestMs);
}
