// Compares the server with references, in these parts: http grpc durable tls. Without arguments,
// these parts run. The three nodes and the load generator share the processors of this machine.
// Options: --rounds N (5) --seconds N (3)
import { parseArgs } from 'node:util';
import { Bench } from './cluster.mjs';
import { durable } from './server/durable.mjs';
import { grpc } from './server/grpc.mjs';
import { http } from './server/http.mjs';
import { tls } from './server/tls.mjs';

const parts = { http, grpc, durable, tls };
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '3' },
  },
});
const unknown = positionals.find((name) => !Object.hasOwn(parts, name));
if (unknown !== undefined) {
  console.error(`there is no part ${unknown}; there are ${Object.keys(parts).join(', ')}`);
  process.exit(2);
}
const options = { ...values, rounds: Number(values.rounds), seconds: Number(values.seconds) };
// wrk and h2load take only whole seconds.
for (const name of ['rounds', 'seconds'])
  if (!Number.isInteger(options[name]) || options[name] < 1) {
    console.error(`--${name} is ${values[name]}; it takes a whole number from 1`);
    process.exit(2);
  }
console.log(`medians of ${options.rounds} rounds of ${options.seconds} s`);
for (const [name, part] of Object.entries(parts)) {
  if (positionals.length > 0 && !positionals.includes(name)) continue;
  const bench = new Bench();
  try {
    await part(bench, options);
  } finally {
    bench.end();
  }
}
