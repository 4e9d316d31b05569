// Installs packages for a test. npm has no limit for a whole installation, so a stalled one would block its caller forever.
import { spawnSync } from 'node:child_process';
import { rmSync } from 'node:fs';
import { join } from 'node:path';

const attempts = 2;
const limitMs = 600_000;

/** Runs `npm install` in a folder. After a failure or after `limitMs`, it starts once more without the installed files. */
export function npmInstall(args, cwd) {
  const options = { cwd, encoding: 'utf8', timeout: limitMs, killSignal: 'SIGKILL' };
  for (let attempt = 1; ; attempt++) {
    const { status, signal, error, output } = spawnSync(
      'npm',
      ['install', '--no-audit', '--no-fund', ...args],
      options,
    );
    if (status === 0) return;
    // Callers take an existing folder as a complete installation.
    rmSync(join(cwd, 'node_modules'), { recursive: true, force: true });
    const end =
      error?.code === 'ETIMEDOUT'
        ? `did not end within ${limitMs / 1_000} s`
        : `failed (${error?.message ?? signal ?? status})`;
    const message = `npm install ${args.join(' ')} ${end} in ${cwd}, attempt ${attempt} of ${attempts}\n${output?.join('') ?? ''}`;
    if (attempt === attempts) throw new Error(message);
    console.error(message);
  }
}

/** Exits with an error message if the packages that contain Node.js and other runtimes do not support this machine. */
export function needPackagedNode() {
  if (process.platform === 'linux' && process.arch === 'x64') return;
  console.error('this script needs Linux on x64, because it installs runtimes from packages for that platform');
  process.exit(2);
}
