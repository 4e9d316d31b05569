import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import type { Readable, Writable } from 'node:stream';
import { isatty } from 'node:tty';
import { inTime, pause, systemClock } from '@dcache/base';

/** systemd and Heroku signal one process after the other, and npm repeats a signal. All that happens within this time, in milliseconds. */
const spreadMs = 100;
/** Time limit for an answer of the shell, in milliseconds. */
const answerMs = 1_000;

/**
 * Prints the name of each signal, and answers each line with an empty one. Its input ends only if the wrapper was killed. A signal can
 * also make `read` fail, which `got` tells apart.
 */
const script = `pid=$1; shift
for name; do trap "got=1; echo SIG$name" $name; done
while got=; if read -r line; then echo; else [ "$got" ]; fi; do :; done
kill -KILL $pid`;

/**
 * Tells whether the command has received a signal itself. It is in the process group of the wrapper, because it would otherwise lose the
 * terminal. So Ctrl-C reaches both, while `kill` or Docker reaches only the wrapper, and Node.js does not tell who sent a signal. An idle
 * shell in the same group shows the difference. It also passes on a SIGKILL, which the wrapper cannot. (ADR 168)
 */
export class GroupWatcher {
  readonly #pid: number;
  /** When the shell last reported each signal. */
  readonly #seenMs = new Map<string, number>();
  readonly #waiting: (() => void)[] = [];
  /** Undefined if the system has none, or it has ended. */
  #shell: ChildProcessByStdio<Writable, Readable, null> | undefined;

  /** `pid` is that of the command. */
  constructor(pid: number, signals: readonly NodeJS.Signals[]) {
    this.#pid = pid;
    const args = ['-c', script, 'dcache-signals', String(pid), ...signals.map((name) => name.slice(3))];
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
  async hasReachedCommand(signal: NodeJS.Signals): Promise<boolean> {
    const sinceMs = systemClock.monotonicMs() - spreadMs;
    await pause(systemClock, spreadMs);
    const shell = this.#shell;
    if (shell) {
      // The shell runs its traps before it answers, however busy the machine is.
      const answered = new Promise<void>((resolve) => this.#waiting.push(resolve));
      shell.stdin.write('\n');
      await inTime(systemClock, answerMs, answered, () => new Error('late')).catch(() => {});
    }
    if (hasOwnGroup(this.#pid)) return false;
    if ((this.#seenMs.get(signal) ?? Number.NEGATIVE_INFINITY) >= sinceMs) return true;
    return !shell && isLikelyOfTerminal(signal);
  }

  /** Call it as soon as the command has ended, because another process can get its id. */
  stop(): void {
    this.#shell?.kill('SIGKILL');
  }
}

/** On Windows, signals come only from the console, which sends them to all of its processes. */
function isLikelyOfTerminal(signal: NodeJS.Signals): boolean {
  return process.platform === 'win32' || (['SIGINT', 'SIGQUIT', 'SIGWINCH'].includes(signal) && [0, 1, 2].some(isatty));
}

/** Programs such as `timeout` leave the group. Only Linux shows this. */
function hasOwnGroup(pid: number): boolean {
  try {
    const [, , group] = readFileSync(`/proc/${pid}/stat`, 'latin1').split(') ').at(-1)!.split(' ');
    return Number(group) === pid;
  } catch {
    return false;
  }
}
