import { accessSync, constants, existsSync, statSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { spawn, spawnSync } from 'cross-spawn';
import { repeatedSignalMs } from '#server/embedding/application';
import type { RunCommandLine } from './command-line.ts';
import { GroupWatcher } from './group-watcher.ts';
import { printNotice } from './output.ts';
import { formatProcesses, ProcessTree } from './process-tree.ts';

/** An exit code, or the signal that terminated the process. */
export type ExitStatus = number | NodeJS.Signals;

const forwardedSignals: readonly NodeJS.Signals[] =
  process.platform === 'win32'
    ? ['SIGINT', 'SIGBREAK', 'SIGHUP']
    : ['SIGTERM', 'SIGINT', 'SIGHUP', 'SIGQUIT', 'SIGUSR1', 'SIGUSR2', 'SIGALRM', 'SIGWINCH'];

/** How long the command has to exit after the node fails. It is then killed, or it might wait for Redis forever. */
const graceMs = 10_000;

/** Thrown if the command cannot be started. `status` is the exit code that a shell would use. */
export class CommandError extends Error {
  readonly status: 126 | 127;

  constructor(file: string, isMissing: boolean) {
    super(
      `${file}: ${isMissing ? 'command not found; check its name and PATH' : 'cannot be run; check that it is an executable file'}`,
    );
    this.status = isMissing ? 127 : 126;
  }
}

/**
 * Throws a `CommandError` if the command cannot be run. Call this before starting the node, so that a mistyped command
 * does not take the data away from a running instance.
 */
export function checkCommand(file: string, searchPath: string | undefined): void {
  // In these cases, the system has additional lookup rules, so only spawning the command can tell.
  if (process.platform === 'win32' || searchPath === undefined) return;
  const candidates = file.includes('/')
    ? [file]
    : searchPath.split(delimiter).map((directory) => join(directory, file));
  if (!candidates.some(isExecutable)) throw new CommandError(file, /* isMissing */ !candidates.some(existsSync));
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}

/**
 * Runs the command with this process's standard streams and signals. Resolves when the command no longer needs Redis.
 * Aborting `stop` terminates it. Rejects with a `CommandError` if it cannot be started.
 */
export async function runChild(
  [file, ...args]: RunCommandLine['command'],
  env: NodeJS.ProcessEnv,
  stop: AbortSignal,
): Promise<ExitStatus> {
  const tree = new ProcessTree();
  // Detects signals that the command has already received. Undefined while there is nothing to forward signals to.
  let watcher: GroupWatcher | undefined;
  const pendingSignals = new Set<NodeJS.Signals>();
  const forwardSignal = async (signal: NodeJS.Signals): Promise<void> => {
    if (!watcher || pendingSignals.has(signal)) return;
    pendingSignals.add(signal);
    tree.deliver(signal, await watcher.wasSentToGroup(signal));
    pendingSignals.delete(signal);
  };
  // The listeners outlast the command, so that a repeated signal changes neither the shutdown nor the exit code.
  for (const signal of forwardedSignals) process.on(signal, forwardSignal);
  // Descendants inherit this variable, which identifies them. Keep the marks of any enclosing `dcache run`.
  const DCACHE_RUN_ID = [env['DCACHE_RUN_ID'] ?? [], tree.mark].flat().join();
  const child = spawn(file, args, { stdio: 'inherit', env: { ...env, DCACHE_RUN_ID } });
  tree.root = child.pid;
  if (child.pid !== undefined) watcher = new GroupWatcher(child.pid, tree.mark, forwardedSignals);
  stop.addEventListener('abort', () => {
    // Windows has no signals, and ending `cmd.exe` would leave the application running.
    if (process.platform !== 'win32') tree.deliver('SIGTERM', /* wasSentToGroup */ false);
    else if (tree.root !== undefined) spawnSync('taskkill', ['/f', '/t', '/pid', String(tree.root)]);
    setTimeout(() => tree.kill(), graceMs).unref();
  });
  const exitStatus = await new Promise<ExitStatus>((resolve, reject) => {
    child.once('error', (error: NodeJS.ErrnoException) => reject(new CommandError(file, error.code === 'ENOENT')));
    child.once('exit', (code, signal) => resolve(signal ?? code!));
  });
  tree.root = undefined;
  watcher?.forgetCommand();
  const remaining = await tree.waitForRemaining();
  if (remaining.length > 0)
    printNotice(
      `stopping Redis because ${file} exited, although it left background processes running: ${formatProcesses(remaining)}. ` +
        'If they need Redis, run them in the foreground, for example with pm2-runtime instead of pm2 start',
    );
  watcher?.stop();
  watcher = undefined;
  // Let the user interrupt a long shutdown with Ctrl-C.
  setTimeout(() => process.off('SIGINT', forwardSignal), repeatedSignalMs).unref();
  return exitStatus;
}
