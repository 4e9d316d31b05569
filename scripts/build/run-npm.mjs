import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';

/**
 * Runs npm in the repository's root, with its output on stderr, and exits if it fails. It uses a shell, because npm is a
 * batch file on Windows, so `args` must not contain user input.
 */
export function runNpm(args) {
  const cwd = fileURLToPath(new URL('../..', import.meta.url));
  const { status, signal, error } = spawnSync(`npm ${args}`, { cwd, shell: true, stdio: ['ignore', 2, 2] });
  if (status === 0) return;
  console.error(`npm ${args} failed: ${error?.message ?? signal ?? `exit code ${status}`}`);
  process.exit(status ?? 1);
}
