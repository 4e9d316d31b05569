// Function calls from a process to its child process.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';

/** A worker serves a single run. If it lives longer than this, a call hangs. */
const maxLifetimeMs = 300_000;

/** Starts a file of this directory that uses `serveCalls`. `wrapper` is a command that runs it, such as `unshare`. */
export function startWorker(file, wrapper = []) {
  const [program, ...args] = [...wrapper, process.execPath, fileURLToPath(new URL(file, import.meta.url))];
  // Linux divides CPU time among sessions, so a separate session keeps a busy worker from starving the others.
  const child = spawn(program, args, { detached: true, stdio: ['ignore', 'inherit', 'inherit', 'ipc'] });
  setTimeout(() => child.kill(), maxLifetimeMs).unref();
  const pending = [];
  const exited = once(child, 'exit').then(([code, signal]) => {
    for (const { reject } of pending) reject(new Error(`${file} exited with ${signal ?? code}`));
  });
  child.on('message', ({ id, result }) => pending[id].resolve(result));
  return {
    child,
    call: (name, ...args) =>
      new Promise((resolve, reject) => {
        const id = pending.push({ resolve, reject }) - 1;
        child.send({ id, name, args }, (error) => error && reject(error));
      }),
    close() {
      child.disconnect();
      return exited;
    },
  };
}

/** Lets the parent call these functions. The process exits if a function throws, or when the parent disconnects. */
export function serveCalls(functions) {
  process.on('message', async ({ id, name, args }) => process.send({ id, result: await functions[name](...args) }));
  process.on('disconnect', () => process.exit());
}
