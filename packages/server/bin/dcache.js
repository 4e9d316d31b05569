#!/usr/bin/env node
const args = process.argv.slice(2);
// The node of `dcache run` is in another thread, so this one needs none of the server's modules.
const exitCode =
  args[0] === 'run'
    ? await (await import('@dcache/embedded/run')).run(args.slice(1))
    : await (await import('../dist/cli/main.js')).main(args);
if (exitCode !== undefined) process.exit(exitCode);
