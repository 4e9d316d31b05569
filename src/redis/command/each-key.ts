import type { Arguments } from './command.ts';

/** The number of keys to process before yielding, so that the caller can check its time slice. */
const keysPerStep = 256;

/** Calls `run` for each argument after the command name, yielding periodically. */
export function* forEachKey(args: Arguments, run: (key: Uint8Array) => void): Generator<undefined, void> {
  // Avoid `slice`: copying a million arguments would take as long as several steps.
  for (let at = 1; at < args.length; at++) {
    run(args[at]!);
    if (at % keysPerStep === 0) yield;
  }
}
