// The container health check. It takes the node's arguments, which default to those of the container's first process.
import { isLive, isOwnerLive } from '../server/observe/liveness.ts';

const { readFileSync } = process.getBuiltinModule('node:fs');
const explicitArgs = process.argv.slice(2);
const initArgs = explicitArgs.length > 0 ? [] : readFileSync('/proc/1/cmdline', 'utf8').split('\0').slice(0, -1);
// Skip everything before the flags, such as an init program, Node.js and the script's path.
const args =
  explicitArgs.length > 0
    ? explicitArgs
    : initArgs.slice(initArgs.findLastIndex((word) => /(^|\/)dcache(-bin)?(\.js)?$/.test(word)) + 1);
const isHealthy =
  args[0] === 'run'
    ? (await isOwnerLive(args, process.env)) ||
      (await (await import('#embedded/run')).isLive(args.slice(1), process.env))
    : await isLive(args, process.env);
process.exit(isHealthy ? 0 : 1);
