/**
 * `dcache run`: an embedded node for a program that cannot call `embedRedis` itself.
 * (docs/design/embedded.md#the-wrapper)
 *
 * Read next: `flags.ts`, `command-line.ts`, `child.ts`, `process-tree.ts`, `group-watcher.ts`.
 */

import cluster from 'node:cluster';
import { constants } from 'node:os';
import { askAt, ownerOf } from '#base/data-directory';
import { embedWith } from '../embed.ts';
import { CommandError, checkCommand, type ExitStatus, runChild } from './child.ts';
import { parseRunCommandLine, type RunCommandLine } from './command-line.ts';
import { checkNotNested, commandEnvironment } from './environment.ts';
import { outerLauncher } from './launchers.ts';
import { printNotice, startupLine } from './output.ts';

/** The exit code if the wrapper itself fails, following `env`, `timeout` and `docker run`. */
const wrapperFailureCode = 125;
const parentCheckMs = 200;
const terminationSignals = ['SIGTERM', 'SIGINT', 'SIGHUP'] as const;
/**
 * Signals that the wrapper re-raises if they killed the command. Most others would overwrite the command's core dump.
 */
const reraisedSignals = new Set<string>([...terminationSignals, 'SIGKILL', 'SIGUSR1', 'SIGUSR2', 'SIGALRM']);

/** Runs `dcache run` with the arguments after `run`. Returns the exit code, or re-raises the command's fatal signal. */
export async function run(args: readonly string[]): Promise<number> {
  // Do not crash the node if a log collector closes its pipe.
  process.stderr.on('error', () => {});
  try {
    const commandLine = parseRunCommandLine(args, process.env);
    Object.assign(process.env, commandLine.loaded);
    checkNotNested(commandLine.options, process.env);
    for (const warning of commandLine.warnings) printNotice(warning);
    checkCommand(commandLine.command[0], commandLine.variables['PATH'] ?? process.env['PATH']);
    adaptToLauncher(commandLine);
    const exitStatus = await runWithNode(commandLine);
    if (typeof exitStatus === 'number') return exitStatus;
    // Re-raise the signal, because only that makes a calling shell abort its script. PID 1 survives the signal, and
    // falls back on the shell convention of exiting with 128 plus the signal number.
    if (reraisedSignals.has(exitStatus) && process.platform !== 'win32')
      process.removeAllListeners(exitStatus).kill(process.pid, exitStatus);
    return 128 + constants.signals[exitStatus];
  } catch (error) {
    const { exitCode, message } = error as Error & { readonly exitCode?: number };
    // Commander has already printed its message. It also throws after `--help`, with exit code 0.
    if (exitCode !== undefined) return exitCode === 0 ? 0 : wrapperFailureCode;
    printNotice(message);
    return error instanceof CommandError ? error.status : wrapperFailureCode;
  }
}

/** Starts the node, runs the command, and stops the node. Returns the status with which the wrapper should exit. */
async function runWithNode(commandLine: RunCommandLine): Promise<ExitStatus> {
  const { options, command } = commandLine;
  const startupController = new AbortController();
  const interrupt = (name: NodeJS.Signals): void => startupController.abort(name);
  for (const name of terminationSignals) process.on(name, interrupt);
  const { signal } = startupController;
  const redis = await embedWith({ ...options, signal }, 'dcache run').catch((error) => {
    if (!signal.aborted) throw error;
  });
  if (!redis) return signal.reason as NodeJS.Signals;

  const failure = new AbortController();
  redis.on('error', (error) => {
    printNotice(`stopping ${command[0]} because its dcache node failed: ${error.message}`);
    failure.abort();
  });
  if (!commandLine.isQuiet) printNotice(startupLine(options, redis, (await redis.status()).maxBytes));
  if (signal.aborted || failure.signal.aborted) {
    await redis.stop();
    return signal.aborted ? (signal.reason as NodeJS.Signals) : wrapperFailureCode;
  }
  const childExit = runChild(command, commandEnvironment(commandLine.variables, options, redis), failure.signal);
  // Remove these only after `runChild` has added its own, so that the process always has a listener.
  for (const name of terminationSignals) process.off(name, interrupt);
  // After a crash, the node may remain a voter, because a supervisor will probably restart the command.
  const noteIfCrashed = (exitStatus: ExitStatus): ExitStatus => {
    if (exitStatus !== 0 && !terminationSignals.some((name) => name === exitStatus)) redis.noteCrash();
    return exitStatus;
  };
  const exitStatus = await childExit.then(noteIfCrashed).finally(() => redis.stop());
  if (redis.hasLostWrites) printNotice(`acknowledged writes from ${command[0]} may be lost; see the messages above`);
  return failure.signal.aborted || redis.hasLostWrites ? wrapperFailureCode : exitStatus;
}

/**
 * Warns if the program that launched `dcache run` is known to cause problems. If that launcher normally waits for this
 * process, also arranges for this process to shut down when its parent exits.
 */
function adaptToLauncher({ options }: RunCommandLine): void {
  if (cluster.isWorker)
    printNotice(
      "PM2's cluster mode and node:cluster cannot share a port with the command; start the process manager from dcache run, as in: " +
        'dcache run --data-dir ./.dcache -- pm2-runtime start server.js -i 4',
    );
  const launcher = outerLauncher();
  if (launcher && (options.backup || (options.listen && !options.dataDir)))
    printNotice(
      `started by ${launcher.name}, which does not forward SIGTERM, so a shutdown can lose the last writes; ` +
        'in production, start it directly: exec node_modules/.bin/dcache run [options] -- COMMAND',
    );
  if (launcher?.waitsForUs) stopWithParent();
}

/** Shuts down when the parent exits. npm's shell dies from a SIGTERM meant for this process without forwarding it. */
function stopWithParent(): void {
  const parent = process.ppid;
  let orphanedChecks = 0;
  const timer = setInterval(() => {
    if (process.ppid === parent) return;
    orphanedChecks++;
    // Wait for a second check, in case this process is about to receive the signal too.
    if (orphanedChecks === 2) process.kill(process.pid, 'SIGTERM');
  }, parentCheckMs).unref();
  for (const signal of ['SIGTERM', 'SIGINT']) process.once(signal, () => clearInterval(timer));
}

/** Whether the node started by `dcache run` with these arguments is responding. Used by the container health check. */
export async function isLive(args: readonly string[], environment: NodeJS.ProcessEnv): Promise<boolean> {
  const { dataDir } = parseRunCommandLine(args, environment).options;
  // Without a data directory, the node cannot be found. Assume that it is live, as `dcache run` exits if it fails.
  if (!dataDir) return true;
  const queryPort = (await ownerOf(dataDir))?.questions;
  return queryPort !== undefined && askAt(queryPort, 'status').then(Boolean, () => false);
}
