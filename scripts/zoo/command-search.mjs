// Runs the generator of Redis commands against a node with a planted bug.
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';

const main = fileURLToPath(new URL('../../test/fuzz/main.ts', import.meta.url));
const planted = fileURLToPath(new URL('./planted-node.mjs', import.meta.url));

/** Resolves with the first finding, or undefined. */
function search(args, bug) {
  const env = { ...process.env, ZOO_BUG: bug?.name };
  return new Promise((resolve, reject) =>
    execFile(process.execPath, [main, ...args], { env, maxBuffer: 2 ** 28 }, (error, output) => {
      const found = /^seed (\d+) fails the check "(.*?)"/m.exec(output);
      if (found)
        resolve({ seed: Number(found[1]), check: found[2], message: output.slice(found.index).split('\nTo run')[0] });
      else if (error) reject(error);
      else resolve(undefined);
    }),
  );
}

/** Resolves with the first finding whose seed passes without the bug, or undefined. */
export async function huntWithCommands(bug, seeds) {
  const kind = bug.search ?? [];
  const found = await search(
    [...kind, '--from', '1', '--seeds', `${seeds}`, '--shrink', '15', '--program', planted],
    bug,
  );
  if (!found || !(await search([...kind, '--from', `${found.seed}`, '--seeds', '1', '--shrink', '0']))) return found;
  console.error(`seed ${found.seed} of the generator of commands fails without any bug`);
  return undefined;
}
