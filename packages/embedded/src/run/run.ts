/**
 * `dcache run`: an embedded node for a program that cannot call `embedRedis` itself. (ADR 168)
 *
 * Read next: `flags.ts`, `command-line.ts`, `child.ts`, `group-watcher.ts`.
 */
import { constants } from 'node:os';
import { withoutSecrets } from '@dcache/base';
import { embedWith } from '../embed.js';
import { CommandError, checkCommand, type Ending, runChild } from './child.js';
import { fillVariables, parseRunLine, type RunLine } from './command-line.js';

/** The exit code for a fault of the wrapper, as with `env`, `timeout` and `docker run`. */
const ownFault = 125;
const endingSignals = ['SIGTERM', 'SIGINT', 'SIGHUP'] as const;
/** The wrapper ends by these signals if its command did. Most others would write a core file over that of the command. */
const mirrored = new Set<string>([...endingSignals, 'SIGKILL', 'SIGUSR1', 'SIGUSR2', 'SIGALRM']);

/** Standard output belongs to the command. */
const say = (text: string): void => console.error(`dcache: ${withoutSecrets(text)}`);

/** Runs `dcache run` with the arguments after `run`. Returns the exit code, unless it ends the process by the signal of the command. */
export async function run(args: readonly string[]): Promise<number> {
  try {
    const line = parseRunLine(args, process.env);
    for (const warning of line.warnings) say(warning);
    checkCommand(line.command[0], line.variables['PATH'] ?? process.env['PATH']);
    const ending = await runWithNode(line);
    if (typeof ending === 'number') return ending;
    // A shell ends its script only if the signal itself has ended the program. Process 1 survives this, and uses the code.
    if (mirrored.has(ending) && process.platform !== 'win32')
      process.removeAllListeners(ending).kill(process.pid, ending);
    return 128 + constants.signals[ending];
  } catch (error) {
    const { exitCode, message } = error as Error & { readonly exitCode?: number };
    // Commander has printed its message. It also throws for the help, with exit code 0.
    if (exitCode !== undefined) return exitCode === 0 ? 0 : ownFault;
    say(message);
    return error instanceof CommandError ? error.status : ownFault;
  }
}

async function runWithNode(line: RunLine): Promise<Ending> {
  const { options, command } = line;
  const starting = new AbortController();
  const interrupt = (signal: NodeJS.Signals): void => starting.abort(signal);
  for (const signal of endingSignals) process.on(signal, interrupt);
  const { signal } = starting;
  const redis = await embedWith({ ...options, signal }, 'dcache run').catch((error) => {
    if (!signal.aborted) throw error;
  });
  if (!redis) return signal.reason as NodeJS.Signals;
  if (!options.dataDir && !options.backup) say('the data is only in memory; --data-dir or --backup keeps it');

  const failure = new AbortController();
  redis.on('error', (error) => {
    say(`stops ${command[0]}, because its Redis has failed: ${error.message}`);
    failure.abort();
  });
  try {
    const ended = runChild(command, { ...process.env, ...fillVariables(line, redis) }, failure.signal);
    // Only now, so that no signal finds the process without a listener.
    for (const one of endingSignals) process.off(one, interrupt);
    const ending = await ended;
    return failure.signal.aborted ? ownFault : ending;
  } finally {
    await redis.stop();
  }
}
