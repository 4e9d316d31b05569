#!/usr/bin/env node
const args = process.argv.slice(2);
// Import lazily: `dcache run` starts its node in a worker, so this thread does not need the server's modules.
async function start() {
  if (args[0] === 'run') return (await import('#embedded/run')).run(args.slice(1));
  if (args[0] === 'certificate') return (await import('#embedded/certificate')).certificate(args.slice(1));
  return (await import('../server/node/cli/main.ts')).main(args);
}
const exitCode = await start();
if (exitCode !== undefined) process.exit(exitCode);
