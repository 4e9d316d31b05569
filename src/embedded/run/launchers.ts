/**
 * Package managers and shells start an application, but do not reliably forward signals to it.
 * (docs/design/embedded.md#the-wrapper)
 */
import { hasSignal, type ProcessInfo, processWithId } from './process-table.ts';

/** Whether a process is a package manager, as in `npm start`, `node /opt/yarn-4.1.0.cjs` or `node --run start`. */
export function isPackageManager({ command }: ProcessInfo): boolean {
  // Matches an optional `node`, an optional directory, and the name with an optional suffix and file extension.
  const program = /^(\S*node )?(\S*\/)?(npm|npx|pnpm|pnpx|yarn|yarnpkg|corepack)(-cli|-[\d.]+)?(\.[cm]?js)?( |$)/;
  return program.test(command) || /^\S*node --run\b/.test(command);
}

/** Whether a process is a shell that does not trap the signal. If its traps are unknown, only `sh -c` counts. */
export function isPlainShell({ command, caught: caughtSignals }: ProcessInfo, signal: NodeJS.Signals): boolean {
  if (!/^(\S*\/)?(ba|da|a|k|z)?sh( |$)/.test(command)) return false;
  if (caughtSignals === undefined) return / -c (?!.*\btrap )/.test(command);
  if (signal !== 'SIGINT') return !hasSignal(caughtSignals, signal);
  // Shells catch SIGINT even without a trap, so judge by SIGTERM instead. For a trap on EXIT, bash catches every fatal
  // signal but forwards none. SIGXCPU reveals this case, because scripts rarely trap it themselves.
  const hasExitTrap = hasSignal(caughtSignals, 'SIGXCPU');
  return !hasSignal(caughtSignals, 'SIGTERM') || hasExitTrap;
}

/** Returns the ancestor shells, outermost first, that would run their next command if a signal ended the process. */
export function scriptsAbove({ parent }: ProcessInfo, processes: readonly ProcessInfo[]): ProcessInfo[] {
  const parentProcess = processes.find(({ pid }) => pid === parent);
  if (!parentProcess) return [];
  // A script file may have further commands. A `-c` string continues only after `;`, a line break or `||`.
  const mayContinue =
    !isPackageManager(parentProcess) &&
    (!/ -c /.test(parentProcess.command) || /[;\n]|\|\|/.test(parentProcess.command));
  return [...scriptsAbove(parentProcess, processes), ...(mayContinue ? [parentProcess] : [])];
}

/**
 * Finds the applications at or below `root` by descending through launchers (package managers and plain shells). A
 * launcher without children counts as an application.
 */
export function applicationsBelow(
  root: ProcessInfo,
  processes: readonly ProcessInfo[],
  signal: NodeJS.Signals,
): ProcessInfo[] {
  const children = processes.filter(({ parent }) => parent === root.pid);
  const isLauncher = children.length > 0 && (isPackageManager(root) || isPlainShell(root, signal));
  return isLauncher ? children.flatMap((child) => applicationsBelow(child, processes, signal)) : [root];
}

/** The launcher that started `dcache run` itself. */
export interface OuterLauncher {
  readonly name: string;
  /** Whether the parent normally waits for this process, so that an early exit means it was killed by a signal. */
  readonly waitsForUs: boolean;
}

/**
 * Returns the launcher that started this process, if that launcher would not forward a SIGTERM from a supervisor or
 * container runtime. Otherwise, returns undefined.
 */
export function outerLauncher(): OuterLauncher | undefined {
  const shell = processWithId(process.ppid);
  if (!shell || !isPlainShell(shell, 'SIGTERM') || hasSignal(shell.ignored ?? 0, 'SIGTERM')) return undefined;
  const parentProcess = processWithId(shell.parent);
  // Look for an unquoted `&` that is not part of `&&` or a redirection.
  const hasBackgroundJob = /(?<![&>])&(?![&>])/.test(shell.command.replace(/'[^']*'|"[^"]*"/g, ''));
  if (parentProcess && isPackageManager(parentProcess))
    return { name: 'npm, npx, pnpm or yarn', waitsForUs: / -c /.test(shell.command) && !hasBackgroundJob };
  // The entry point of a container, or the main process of a service.
  const isMain = shell.pid === 1 || shell.parent === 1;
  // Package managers set this variable for their scripts.
  return isMain || process.env['npm_lifecycle_event'] ? { name: 'a shell', waitsForUs: false } : undefined;
}
