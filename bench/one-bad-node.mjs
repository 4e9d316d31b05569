// Gives one node of three a fault for 20 s, while each kind of client sends 20 requests a second. Prints the percentage
// of failed requests in the first 8 s and in the last 10 s, and exits with 1 if one exceeds its limit. In parentheses,
// it adds the percentage in the first 8 s that failed or took more than 500 ms. Needs an idle Linux machine with root,
// unshare, nsenter, ip, cc, haproxy, nginx and Python's grpcio.
//
//   --only NAME   runs only the cases whose name contains this text, such as frozen/leader
//   --redis       measures Redis with Sentinel instead, for comparison
//   --list        prints the names of the cases
import { parseArgs } from 'node:util';
import { startWorker } from './compare/calls.mjs';
import { cases, findExcesses, redisCases } from './one-bad-node/limits.mjs';

const { values: options } = parseArgs({
  options: { only: { type: 'string', default: '' }, list: { type: 'boolean' }, redis: { type: 'boolean' } },
});
const selected = (options.redis ? redisCases : cases).filter(({ name }) => name.includes(options.only));
if (selected.length === 0) {
  console.error(`no case matches --only ${options.only}; --list prints their names`);
  process.exit(2);
}

const excesses = [];
for (const oneCase of selected) {
  console.log(oneCase.name);
  if (options.list) continue;
  const worker = startWorker('../one-bad-node/run.mjs', ['unshare', '--net']);
  const { results, pauseMs } = await worker.call('run', oneCase);
  await worker.close();
  const cells = Object.entries(results).map(
    ([client, { first, delayed, last }]) => `${client} ${first} (${delayed}), ${last}`,
  );
  console.log(`  ${cells.join(' | ')}`);
  console.log(`  the clients' process paused for up to ${pauseMs} ms`);
  excesses.push(...findExcesses(oneCase, results).map((text) => `${oneCase.name}: ${text}`));
}
if (!options.list) console.log(['', ...excesses, `${excesses.length} limits are exceeded`].join('\n'));
process.exitCode = excesses.length > 0 ? 1 : 0;
