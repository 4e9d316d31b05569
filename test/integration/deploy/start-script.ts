import { type ChildProcess, spawn } from 'node:child_process';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { freePort } from '#testing';

const script = fileURLToPath(new URL('../../../scripts/start.mjs', import.meta.url));

/** Returns the first of three consecutive free ports, which do not overlap with the three from `taken` on. */
export async function freeTriple(taken = 0): Promise<number> {
  const first = await freePort({ count: 3 });
  return Math.abs(first - taken) < 3 ? freeTriple(taken) : first;
}

/** Runs the script behind `npm start`, or another command, with these ports. */
export function start(
  rpcPort: number,
  serfPort: number,
  [command, ...args]: readonly [string, ...string[]] = [process.execPath, script],
): { child: ChildProcess; output: () => string; exit: Promise<number | null> } {
  const child = spawn(command, [...args, '--rpc-port', String(rpcPort), '--serf-port', String(serfPort)], {
    cwd: dirname(dirname(script)),
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  let text = '';
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (part: string) => {
      text += part;
    });
  return { child, output: () => text, exit: new Promise((resolve) => child.once('close', resolve)) };
}
