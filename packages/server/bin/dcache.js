#!/usr/bin/env node
const args = process.argv.slice(2);
// The node of `dcache run` is in another thread, so this one needs none of the server's modules.
const exitCode =
  args[0] === 'run'
    ? await (await import('../dist/run/run.js')).run(args.slice(1))
    : await (await import('../dist/main.js')).main(args);
if (exitCode !== undefined) process.exit(exitCode);
