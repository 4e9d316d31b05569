import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { accessSync, constants, existsSync, statSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { repeatedSignalMs } from 'dcache/embedding/application';
import type { RunLine } from './command-line.js';
import { GroupWatcher } from './group-watcher.js';

/** An exit code, or the signal that has ended a process. */
export type Ending = number | NodeJS.Signals;

const passedOn: readonly NodeJS.Signals[] =
  process.platform === 'win32'
    ? ['SIGINT', 'SIGBREAK', 'SIGHUP']
    : ['SIGTERM', 'SIGINT', 'SIGHUP', 'SIGQUIT', 'SIGUSR1', 'SIGUSR2', 'SIGALRM', 'SIGWINCH'];

/** A command whose node has failed is killed after this time, in milliseconds. It may wait for its Redis without end. */
const graceMs = 10_000;

/** The command cannot be started. `status` is the exit code of a shell for this case. */
export class CommandError extends Error {
  readonly status: 126 | 127;

  constructor(file: string, isMissing: boolean) {
    super(
      `${file}: ${isMissing ? 'command not found; check its name and PATH' : 'cannot be run; check that it is an executable file'}`,
    );
    this.status = isMissing ? 127 : 126;
  }
}

/** Throws a `CommandError`. Call it before the node starts, so that a mistyped command does not take the data from a running instance. */
export function checkCommand(file: string, path: string | undefined): void {
  // There the system has further rules, so only the start can tell.
  if (process.platform === 'win32' || path === undefined) return;
  const places = file.includes('/') ? [file] : path.split(delimiter).map((folder) => join(folder, file));
  if (!places.some(isExecutable)) throw new CommandError(file, !places.some(existsSync));
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}

/** Runs the command with the input, output and signals of this process. `stop` ends it. Rejects with a `CommandError`. */
export async function runChild(
  [file, ...args]: RunLine['command'],
  env: NodeJS.ProcessEnv,
  stop: AbortSignal,
): Promise<Ending> {
  const pending = new Set<NodeJS.Signals>();
  const passOn = async (signal: NodeJS.Signals): Promise<void> => {
    if (!watcher || pending.has(signal)) return;
    pending.add(signal);
    if (!(await watcher.hasReachedCommand(signal))) child.kill(signal);
    pending.delete(signal);
  };
  // The listeners outlast the command, so that a repeated signal changes neither the stop of the node nor the exit code.
  for (const signal of passedOn) process.on(signal, passOn);
  const child = spawn(file, args, { stdio: 'inherit', env });
  const watcher = child.pid === undefined ? undefined : new GroupWatcher(child.pid, passedOn);
  stop.addEventListener('abort', () => {
    child.kill('SIGTERM');
    setTimeout(() => child.kill('SIGKILL'), graceMs).unref();
  });
  await once(child, 'spawn').catch((error: NodeJS.ErrnoException) => {
    throw new CommandError(file, error.code === 'ENOENT');
  });
  // A command that has changed its user may refuse a signal. It still needs its node.
  child.on('error', (error) => console.error(`dcache: ${file} cannot be signalled: ${error.message}`));
  const ending = await new Promise<Ending>((resolve) => child.once('exit', (code, signal) => resolve(signal ?? code!)));
  watcher?.stop();
  // A person can still cut a long stop short.
  setTimeout(() => process.off('SIGINT', passOn), repeatedSignalMs).unref();
  return ending;
}
