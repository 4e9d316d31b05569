// Imitates a container's CPU limit without cgroups: stops each process whenever it has used more than its share of a
// core. Runs in a worker thread, so that a busy load generator does not delay it.
import { isMainThread, Worker, workerData } from 'node:worker_threads';
import { processorUs } from '../cluster.mjs';

/** A process can save up its share of this time, as with the default period of Linux. */
const periodMs = 100;
const pollMs = 4;

/** Returns a function that removes the limit. */
export function limitCpu(children, share) {
  const worker = new Worker(new URL(import.meta.url), { workerData: { pids: children.map(({ pid }) => pid), share } });
  return async () => {
    await worker.terminate();
    for (const child of children) child.kill('SIGCONT');
  };
}

if (!isMainThread) {
  const { pids, share } = workerData;
  const usedMs = (pid) => processorUs({ pid }) / 1_000;
  const processes = pids.map((pid) => ({ pid, allowedMs: usedMs(pid), isStopped: false }));
  let lastMs = performance.now();
  setInterval(() => {
    const elapsedMs = performance.now() - lastMs;
    lastMs += elapsedMs;
    for (const limited of processes) {
      const used = usedMs(limited.pid);
      limited.allowedMs = Math.min(limited.allowedMs + share * elapsedMs, used + share * periodMs);
      const mustStop = used > limited.allowedMs;
      if (mustStop !== limited.isStopped) process.kill(limited.pid, mustStop ? 'SIGSTOP' : 'SIGCONT');
      limited.isStopped = mustStop;
    }
  }, pollMs);
}
