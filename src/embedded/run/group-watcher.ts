import { type ChildProcessByStdio, spawn } from 'node:child_process';
import type { Readable, Writable } from 'node:stream';
import { isatty } from 'node:tty';
import { inTime, pause, systemClock } from '#base';
import { hasOwnProc } from './process-table.ts';

/**
 * Signals this close together count as one, because systemd and Heroku signal each process in turn and npm repeats
 * signals.
 */
const signalWindowMs = 100;
/** How long to wait for the watcher shell to respond. */
const responseTimeoutMs = 1_000;

/**
 * The watcher's shell script. It prints the name of each signal that it receives, and echoes empty lines. Any other
 * line means that the command has exited.
 *
 * End of input means that the wrapper was killed; `got` distinguishes this from a `read` interrupted by a signal. The
 * script then kills the command and the marked processes in its group, such as an application started through npm.
 * A process is marked if its environment contains `mark`. The `group` function prints a process's group ID.
 */
const script = `pid=$1 mark=$2; shift 2
for name; do trap "got=1; echo SIG$name" $name; done
while got=; if read -r line; then [ "$line" ] && pid= || echo; else [ "$got" ]; fi; do :; done
[ "$pid" ] && kill -KILL $pid
[ "$mark" ] || exit
group() { read -r stat < /proc/$1/stat && set -- \${stat##*) } && echo $3; }
own=$(group $$)
for pid in $(grep -ls "$mark" /proc/[0-9]*/environ | cut -d/ -f3); do
  [ "$(group $pid)" = "$own" ] && kill -KILL $pid
done`;

/**
 * Detects whether the command has already received a signal, so that the wrapper (`dcache run`) does not repeat it
 * (docs/design/embedded.md#the-wrapper).
 *
 * The command shares the wrapper's process group, or it would lose the terminal. Ctrl-C therefore reaches both, whereas
 * `kill` or Docker reaches only the wrapper, and Node.js does not report a signal's sender. An idle shell in the same
 * group reveals the difference. It also propagates SIGKILL, which the wrapper cannot do.
 */
export class GroupWatcher {
  /** When the shell last reported each signal. */
  readonly #signalSeenAtMs = new Map<string, number>();
  /** One callback for each empty line that the shell has yet to echo. */
  readonly #pendingPings: (() => void)[] = [];
  /** Undefined if the system has no shell, or if the shell has exited. */
  #shell: ChildProcessByStdio<Writable, Readable, null> | undefined;

  /** `pid` is the command's process ID, and `mark` identifies its `ProcessTree`. */
  constructor(pid: number, mark: string, signals: readonly NodeJS.Signals[]) {
    const args = [
      '-c',
      script,
      'dcache-signals', // The script's `$0`.
      String(pid),
      // An empty mark disables the script's search of `/proc`.
      hasOwnProc() ? mark : '',
      ...signals.map((name) => name.slice('SIG'.length)),
    ];
    const shell = spawn('/bin/sh', args, { stdio: ['pipe', 'pipe', 'ignore'], env: {} }).on('error', () => {});
    if (shell.pid === undefined) return;
    this.#shell = shell;
    shell.stdin.on('error', () => {});
    shell.stdout.on('data', (lines) => {
      for (const line of String(lines).split('\n').slice(0, -1)) {
        if (line === '') this.#pendingPings.shift()?.();
        else this.#signalSeenAtMs.set(line, systemClock.monotonicMs());
      }
    });
    shell.once('exit', (_, signal) => {
      // A signal arrived before its trap was set.
      if (signal) this.#signalSeenAtMs.set(signal, systemClock.monotonicMs());
      this.#shell = undefined;
    });
  }

  /** Whether the signal was sent to the whole process group. Call this when the wrapper receives the signal. */
  async wasSentToGroup(signal: NodeJS.Signals): Promise<boolean> {
    const sinceMs = systemClock.monotonicMs() - signalWindowMs;
    await pause(systemClock, signalWindowMs);
    const shell = this.#shell;
    if (shell) {
      // The shell runs its traps before it responds, however busy the machine is.
      const responded = new Promise<void>((resolve) => this.#pendingPings.push(resolve));
      shell.stdin.write('\n');
      await inTime(systemClock, responseTimeoutMs, responded, () => new Error('late')).catch(() => {});
    }
    if ((this.#signalSeenAtMs.get(signal) ?? Number.NEGATIVE_INFINITY) >= sinceMs) return true;
    return !shell && isLikelyFromTerminal(signal);
  }

  /** Stops tracking the command's PID. Call this as soon as the command exits, because the PID can be reused. */
  forgetCommand(): void {
    this.#shell?.stdin.write('ended\n');
  }

  stop(): void {
    this.#shell?.kill('SIGKILL');
  }
}

/** Guesses whether a signal came from the terminal. On Windows, all do, and the console sends them to every process. */
function isLikelyFromTerminal(signal: NodeJS.Signals): boolean {
  return process.platform === 'win32' || (['SIGINT', 'SIGQUIT', 'SIGWINCH'].includes(signal) && [0, 1, 2].some(isatty));
}
