// Runs inside the node, by `--import`. Appends the CPU time of each long turn of the event loop to a file, in milliseconds. Unlike the
// time of a reply, this does not depend on the load of the machine.
import { appendFileSync, readFileSync } from 'node:fs';
import { isMainThread } from 'node:worker_threads';

const file = new URL(import.meta.url).searchParams.get('file')!;
const minMs = 20;

function cpuMs(): number {
  return Number(readFileSync('/proc/self/schedstat', 'latin1').split(' ', 1)[0]) / 1e6;
}

let lastMs: number | undefined;
if (isMainThread)
  setInterval(() => {
    const nowMs = cpuMs();
    if (lastMs !== undefined && nowMs - lastMs >= minMs) appendFileSync(file, `${nowMs - lastMs}\n`);
    lastMs = nowMs;
  }, 5).unref();
