import { randomUUID } from 'node:crypto';
import { basename } from 'node:path';
import { pause, systemClock } from '#base';
import { applicationsBelow, isPackageManager, scriptsAbove } from './launchers.ts';
import { printNotice } from './output.ts';
import { hasSignal, listProcesses, type ProcessInfo } from './process-table.ts';

const pollMs = 100;
/** How long launchers and helper processes are given to exit on their own after their application exits. */
const settleMs = 1_000;
/** How long PIDs from the last poll are trusted. Must exceed the longest polling interval, which is `settleMs`. */
const seenPidTtlMs = 2 * settleMs;
/** How long to wait for remaining processes before printing a notice. */
const reportAfterMs = 5_000;

const maxListedProcesses = 5;
const shutdownSignals: readonly NodeJS.Signals[] = ['SIGTERM', 'SIGINT', 'SIGQUIT'];

/**
 * The command that the wrapper (`dcache run`) has started, and all of its descendants. An orphan, whose parent has
 * exited, is recognized by a mark in its environment or because it was seen earlier. Launchers (package managers and
 * shells) do not reliably forward signals, so signals go directly to the applications below them.
 * (docs/design/embedded.md#the-wrapper)
 */
export class ProcessTree {
  /** A random string that the caller must put in the command's environment, from where its descendants inherit it. */
  readonly mark: string = randomUUID();
  /** The command's PID, or undefined if it is not running. */
  root: number | undefined;
  /** The PIDs seen in the last poll, and when it ran. PIDs are reused, so they are trusted only briefly. */
  #seenPids = new Set<number>();
  #seenAtMs = 0;
  /** The processes that have received a forwarded shutdown signal. */
  readonly #signalledPids = new Set<number>();
  /** The process groups of the wrapper and the command. Processes in other groups have detached themselves. */
  readonly #groups = new Set<number>();
  /** The latest shutdown signal, and whether the wrapper had to forward it. */
  #shutdown: { readonly signal: NodeJS.Signals; readonly isForwarded: boolean } | undefined;

  /** Forwards a signal that `dcache run` received, unless the command already got it through the process group. */
  deliver(signal: NodeJS.Signals, wasSentToGroup: boolean): void {
    const processes = this.#refresh();
    const root = processes.find(({ pid }) => pid === this.root);
    // Programs such as `timeout` leave the group.
    const hasOwnGroup = root !== undefined && root.group === root.pid;
    const isForwarded = !wasSentToGroup || hasOwnGroup;
    // SIGHUP can also mean "reload", so treat it as a shutdown only if the command has exited.
    const isShutdown = shutdownSignals.includes(signal) || (signal === 'SIGHUP' && this.root === undefined);
    if (isShutdown) this.#shutdown = { signal, isForwarded };
    if (!isForwarded) return;
    if (this.root !== undefined && !root) {
      // The command is missing from the process list, as it always is on Windows, so signal it directly.
      sendSignal(this.root, signal);
      return;
    }
    const targets = (root ? [root] : this.#orphans(processes)).flatMap((entry) =>
      applicationsBelow(entry, processes, signal),
    );
    // Find the targets that the signal will end: all of them in a shutdown, and otherwise those that do not catch it.
    // If the signal mask is unknown, -1 treats every signal as caught.
    const terminating = targets.filter(({ caught = -1 }) => isShutdown || !hasSignal(caught, signal));
    // Signal the enclosing scripts first, so that they do not continue with their next command.
    const scripts = terminating.flatMap((entry) => scriptsAbove(entry, processes));
    for (const { pid } of new Set([...scripts, ...targets])) {
      sendSignal(pid, signal);
      if (isShutdown) this.#signalledPids.add(pid);
    }
    if (isShutdown && root) void this.#stopLaterSteps(targets, signal);
  }

  /** Kills the command and all of its processes that have not detached. */
  kill(): void {
    for (const { pid, group } of this.#refresh()) if (this.#groups.has(group)) sendSignal(pid, 'SIGKILL');
    if (this.root !== undefined) sendSignal(this.root, 'SIGKILL');
  }

  /**
   * Call this when the command has exited. During a shutdown, it waits for the remaining processes, because a launcher
   * can exit before its application. Resolves to the processes that keep running in the background.
   */
  async waitForRemaining(): Promise<ProcessInfo[]> {
    for (let waitedMs = 0; ; waitedMs += pollMs) {
      const processes = this.#refresh();
      const stoppingOrphans = this.#stopOrphans(processes);
      if (processes.length === 0 || (stoppingOrphans.length === 0 && waitedMs >= settleMs)) return processes;
      if (waitedMs === reportAfterMs)
        printNotice(`keeping Redis running until these processes exit: ${formatProcesses(stoppingOrphans)}`);
      await pause(systemClock, pollMs);
    }
  }

  /**
   * Signals the orphans whose launcher exited without forwarding the shutdown signal. Returns all orphans that are
   * shutting down.
   */
  #stopOrphans(processes: readonly ProcessInfo[]): ProcessInfo[] {
    if (!this.#shutdown) return [];
    const { signal, isForwarded } = this.#shutdown;
    // Do not wait for processes that ignore the signal, as a script's background jobs ignore Ctrl-C.
    const orphans = this.#orphans(processes).filter(
      ({ ignored = 0 }) => signal === 'SIGTERM' || !hasSignal(ignored, signal),
    );
    if (isForwarded)
      this.#signalOnce(
        orphans.flatMap((entry) => applicationsBelow(entry, processes, signal)),
        signal,
      );
    return orphans;
  }

  /** Stops what a launcher starts after the signal, such as `start` after `prestart`, or the next step after `&&`. */
  async #stopLaterSteps(targets: readonly ProcessInfo[], signal: NodeJS.Signals): Promise<void> {
    const isTarget = ({ pid }: ProcessInfo): boolean => targets.some((target) => target.pid === pid);
    while (this.#refresh().some(isTarget)) await pause(systemClock, pollMs);
    while (this.root !== undefined) {
      await pause(systemClock, settleMs);
      const processes = this.#refresh();
      const root = processes.find(({ pid }) => pid === this.root);
      const next = root ? applicationsBelow(root, processes, signal).filter((entry) => !isPackageManager(entry)) : [];
      // A shell survives SIGINT if its child handles it.
      for (const { pid } of next.flatMap((entry) => scriptsAbove(entry, processes))) sendSignal(pid, 'SIGTERM');
      this.#signalOnce(next, signal);
    }
  }

  #signalOnce(targets: readonly ProcessInfo[], signal: NodeJS.Signals): void {
    for (const { pid } of targets) {
      if (!this.#signalledPids.has(pid)) sendSignal(pid, signal);
      this.#signalledPids.add(pid);
    }
  }

  /** Returns the processes that have no parent in the tree, except those that detached before being signaled. */
  #orphans(processes: readonly ProcessInfo[]): ProcessInfo[] {
    const isAttached = ({ pid, group }: ProcessInfo): boolean =>
      this.#groups.has(group) || this.#signalledPids.has(pid);
    return processes.filter((entry) => isAttached(entry) && !processes.some(({ pid }) => pid === entry.parent));
  }

  /** Returns the tree's current processes, and remembers their PIDs and the command's group for later calls. */
  #refresh(): ProcessInfo[] {
    if (systemClock.monotonicMs() - this.#seenAtMs > seenPidTtlMs) this.#seenPids.clear();
    const table = listProcesses(this.mark);
    for (const { pid, group } of table) if (pid === process.pid || pid === this.root) this.#groups.add(group);
    const members = new Set(
      table.filter(({ pid, isMarked }) => isMarked || pid === this.root || this.#seenPids.has(pid)),
    );
    // The iteration also visits the children that it adds.
    for (const { pid } of members) for (const entry of table) if (entry.parent === pid) members.add(entry);
    this.#seenPids = new Set([...members].map(({ pid }) => pid));
    this.#seenAtMs = systemClock.monotonicMs();
    return [...members];
  }
}

/** Formats processes for a message. Arguments are omitted, because they can contain secrets. */
export function formatProcesses(processes: readonly ProcessInfo[]): string {
  return processes
    .slice(0, maxListedProcesses)
    .map(({ pid, command }) => `${basename(command.split(' ')[0]!)} (pid ${pid})`)
    .join(', ');
}

function sendSignal(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch (error) {
    // Signaling fails if the process now runs as another user. Do not throw, because that process still needs the
    // dcache node to keep running. ESRCH only means that the process has already exited.
    const { code, message } = error as NodeJS.ErrnoException;
    if (code !== 'ESRCH') printNotice(`cannot send ${signal} to process ${pid}: ${message}`);
  }
}
