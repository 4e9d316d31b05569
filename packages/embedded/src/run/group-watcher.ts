import { type ChildProcessByStdio, spawn } from 'node:child_process';
import type { Readable, Writable } from 'node:stream';
import { isatty } from 'node:tty';
import { inTime, pause, systemClock } from '@dcache/base';
import { hasOwnProc } from './process-table.js';

/** systemd and Heroku signal one process after the other, and npm repeats a signal. All that happens within this time, in milliseconds. */
const spreadMs = 100;
/** Time limit for an answer of the shell, in milliseconds. */
const answerMs = 1_000;

/**
 * Prints the name of each signal, and answers each empty line with an empty line. Any other line says that the command
 * has ended. The input ends only if the wrapper was killed; a signal can also make `read` fail, which `got` tells
 * apart. It then kills the command, and the marked processes of its group, such as an application behind npm.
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
 * Tells whether the command has received a signal itself. It is in the process group of the wrapper, because it would otherwise lose the
 * terminal. So Ctrl-C reaches both, while `kill` or Docker reaches only the wrapper, and Node.js does not tell who sent a signal. An idle
 * shell in the same group shows the difference. It also passes on a SIGKILL, which the wrapper cannot. (docs/design/embedded.md#the-wrapper)
 */
export class GroupWatcher {
  /** When the shell last reported each signal. */
  readonly #seenMs = new Map<string, number>();
  readonly #waiting: (() => void)[] = [];
  /** Undefined if the system has none, or it has ended. */
  #shell: ChildProcessByStdio<Writable, Readable, null> | undefined;

  /** `pid` is that of the command, and `mark` that of its `ProcessTree`. */
  constructor(pid: number, mark: string, signals: readonly NodeJS.Signals[]) {
    const args = [
      '-c',
      script,
      'dcache-signals',
      String(pid),
      hasOwnProc() ? mark : '',
      ...signals.map((name) => name.slice(3)),
    ];
    const shell = spawn('/bin/sh', args, { stdio: ['pipe', 'pipe', 'ignore'], env: {} }).on('error', () => {});
    if (shell.pid === undefined) return;
    this.#shell = shell;
    shell.stdin.on('error', () => {});
    shell.stdout.on('data', (lines) => {
      for (const line of String(lines).split('\n').slice(0, -1)) {
        if (line === '') this.#waiting.shift()?.();
        else this.#seenMs.set(line, systemClock.monotonicMs());
      }
    });
    shell.once('exit', (_, signal) => {
      // A signal has come before its trap was set.
      if (signal) this.#seenMs.set(signal, systemClock.monotonicMs());
      this.#shell = undefined;
    });
  }

  /** Call it when the wrapper receives the signal. */
  async wasSentToGroup(signal: NodeJS.Signals): Promise<boolean> {
    const sinceMs = systemClock.monotonicMs() - spreadMs;
    await pause(systemClock, spreadMs);
    const shell = this.#shell;
    if (shell) {
      // The shell runs its traps before it answers, however busy the machine is.
      const answered = new Promise<void>((resolve) => this.#waiting.push(resolve));
      shell.stdin.write('\n');
      await inTime(systemClock, answerMs, answered, () => new Error('late')).catch(() => {});
    }
    if ((this.#seenMs.get(signal) ?? Number.NEGATIVE_INFINITY) >= sinceMs) return true;
    return !shell && isLikelyOfTerminal(signal);
  }

  /** Call it as soon as the command has ended, because another process can get its id. */
  forgetCommand(): void {
    this.#shell?.stdin.write('ended\n');
  }

  stop(): void {
    this.#shell?.kill('SIGKILL');
  }
}

/** On Windows, signals come only from the console, which sends them to all of its processes. */
function isLikelyOfTerminal(signal: NodeJS.Signals): boolean {
  return process.platform === 'win32' || (['SIGINT', 'SIGQUIT', 'SIGWINCH'].includes(signal) && [0, 1, 2].some(isatty));
}
