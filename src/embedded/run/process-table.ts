/**
 * Lists the machine's processes. Existing libraries do not report process groups, signal handlers or the environment.
 */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { constants } from 'node:os';

export interface ProcessInfo {
  readonly pid: number;
  /** The parent's process ID. */
  readonly parent: number;
  /** The process group ID. */
  readonly group: number;
  /** The program and its arguments, or the title that the process has given itself. */
  readonly command: string;
  /** Whether the process's environment contains the `mark` passed to `listProcesses`. */
  readonly isMarked: boolean;
  /** Bit masks of the signals that the process catches and ignores. Undefined if the system does not expose them. */
  readonly caught?: number;
  readonly ignored?: number;
}

/** The indexes of `sigignore` and `sigcatch` in `/proc/PID/stat`, counted from the state field. */
const ignoredSignalsField = 30;
const caughtSignalsField = 31;

/** Lists the running processes. Empty on Windows, and where they cannot be listed. */
export function listProcesses(mark: string): ProcessInfo[] {
  if (process.platform !== 'linux') return listWithPs(mark);
  if (!hasOwnProc()) return [];
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .flatMap((pid) => readProcess(Number(pid), mark) ?? []);
}

/** Looks up a process. Returns undefined if it has exited, and on systems other than Linux. */
export function processWithId(pid: number): ProcessInfo | undefined {
  return hasOwnProc() ? readProcess(pid) : undefined;
}

/** Whether a mask such as `ProcessInfo.caught` includes a signal. */
export function hasSignal(mask: number, signal: NodeJS.Signals): boolean {
  return (mask & (1 << (constants.signals[signal] - 1))) !== 0;
}

/** Whether `/proc` belongs to this PID namespace. Otherwise, its process IDs would not match ours. */
export function hasOwnProc(): boolean {
  try {
    return readlinkSync('/proc/self') === String(process.pid);
  } catch {
    return false;
  }
}

/**
 * Reads a process from `/proc`, or returns undefined if it has exited. An unreadable file counts as empty, such as the
 * environment of another user's process.
 */
function readProcess(pid: number, mark?: string): ProcessInfo | undefined {
  const read = (file: string): string => {
    try {
      return readFileSync(`/proc/${pid}/${file}`, 'utf8');
    } catch {
      return '';
    }
  };
  // Parse from the third field onward (see proc(5)). The second is the process name, which can contain any character.
  const fields = read('stat').split(') ').at(-1)!.split(' ');
  const [state, parent, group] = fields;
  // Zombie (Z) and dead (X) processes have already exited.
  if (!state || 'ZX'.includes(state)) return undefined;
  return {
    pid,
    parent: Number(parent),
    group: Number(group),
    command: read('cmdline').replaceAll('\0', ' ').trim(),
    isMarked: mark !== undefined && read('environ').includes(mark),
    ignored: Number(fields[ignoredSignalsField]),
    caught: Number(fields[caughtSignalsField]),
  };
}

/** Lists processes with `ps`, for systems without `/proc`. Returns an empty list if that fails. */
export function listWithPs(mark: string): ProcessInfo[] {
  if (process.platform === 'win32') return [];
  // List all processes (`ax`) without truncation (`ww`), and append the environment to the command (`e` or `E`).
  const psFlags = process.platform === 'darwin' ? 'axwwE' : 'axwwe';
  const columns = ['pid', 'ppid', 'pgid', 'state', 'command'].flatMap((name) => ['-o', `${name}=`]);
  try {
    const text = execFileSync('/bin/ps', [psFlags, ...columns], {
      stdio: 'pipe',
      maxBuffer: 2 ** 26,
      timeout: 5_000,
    });
    // Match the five columns, skipping zombies (state Z).
    return [...String(text).matchAll(/^ *(\d+) +(\d+) +(\d+) +[^Z ]\S* +(.*)/gm)].map(
      ([, pid, parent, group, command = '']) => ({
        pid: Number(pid),
        parent: Number(parent),
        group: Number(group),
        command,
        isMarked: command.split(' ').some((word) => word.includes('=') && word.includes(mark)),
      }),
    );
  } catch {
    return [];
  }
}
