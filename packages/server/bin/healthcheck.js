// The health check of the image. Its arguments are those of the node; by default, those of the first process of the container.
import { isLive, isOwnerLive } from '../dist/observe/liveness.js';

const { readFileSync } = process.getBuiltinModule('node:fs');
const own = process.argv.slice(2);
const first = own.length > 0 ? [] : readFileSync('/proc/1/cmdline', 'utf8').split('\0').slice(0, -1);
// Before the flags, there can be an init program, Node.js and the path of the program.
const args =
  own.length > 0 ? own : first.slice(first.findLastIndex((word) => /(^|\/)dcache(-bin)?(\.js)?$/.test(word)) + 1);
const isHealthy =
  args[0] === 'run'
    ? (await isOwnerLive(args, process.env)) ||
      (await (await import('@dcache/embedded/run')).isLive(args.slice(1), process.env))
    : await isLive(args, process.env);
process.exit(isHealthy ? 0 : 1);
