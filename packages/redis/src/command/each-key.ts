import type { Arguments } from './command.js';

/** Number of keys between two checks of the time. */
const stepKeys = 256;

/** Calls `run` for each argument after the name of the command, and yields regularly. */
export function* forEachKey(args: Arguments, run: (key: Uint8Array) => void): Generator<undefined, void> {
  // Avoid `slice`: copying a million arguments would take as long as several steps.
  for (let at = 1; at < args.length; at++) {
    run(args[at]!);
    if (at % stepKeys === 0) yield;
  }
}
