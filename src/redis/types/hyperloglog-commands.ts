import { TextSet } from '#base';
import { keepExpiry, ok, RespError, type RespReply, UpdateType } from '#protocol/commands';
import { nameOf } from '#state';
import type { Arguments, Entries, RespCommand } from '../command/command.ts';
import { define } from '../command/define.ts';
import { throwIfRejected } from '../syntax/arguments.ts';
import { estimateCardinality, HyperLogLog, hasCounted } from './hyperloglog.ts';
import { updateCommand } from './strings.ts';

/** Maximum HyperLogLogs per merge. Each takes up to 50 microseconds. This is enough for a year of hourly keys. */
const maxSketchesPerMerge = 10_000;

function readSketch({ find }: Pick<Entries, 'find'>, key: Uint8Array): HyperLogLog | undefined {
  const found = find(key);
  return found && HyperLogLog.read(found.value);
}

function writeSketch(entries: Entries, key: Uint8Array, sketch: HyperLogLog): void {
  const update = {
    type: UpdateType.replace,
    value: sketch.encode(),
    flags: 0,
    expiry: keepExpiry,
    event: 'pfadd',
  } as const;
  throwIfRejected(entries.apply(updateCommand(key, update)));
}

/** Adds elements. Returns 1 if that created the key or changed a register, and otherwise 0. */
function pfadd([, key, ...elements]: Arguments, entries: Entries): RespReply {
  const value = entries.find(key!)?.value;
  // Skip decoding if no element would change a register.
  if (value && hasCounted(value, elements)) return 0;
  const sketch = value ? HyperLogLog.read(value) : new HyperLogLog();
  let hasChanged = !value;
  for (const element of elements) if (sketch.add(element)) hasChanged = true;
  if (!hasChanged) return 0;
  writeSketch(entries, key!, sketch);
  return 1;
}

/** Returns the union of the keys' HyperLogLogs, skipping missing and repeated keys. Writes nothing. */
function mergeKeys(keys: Arguments, entries: Pick<Entries, 'find'>): HyperLogLog {
  let union: HyperLogLog | undefined;
  const seen = new TextSet();
  for (const key of keys) {
    const sketch = seen.has(nameOf(key)) ? undefined : readSketch(entries, key);
    if (!sketch) continue;
    seen.add(nameOf(key));
    if (seen.size > maxSketchesPerMerge)
      throw new RespError(
        `ERR at most ${maxSketchesPerMerge} HyperLogLogs can be combined in one command; merge them in batches with PFMERGE`,
      );
    if (union) union.merge(sketch);
    else union = sketch;
  }
  return union ?? new HyperLogLog();
}

function pfcount([, ...keys]: Arguments, entries: Pick<Entries, 'find'>): RespReply {
  if (keys.length > 1) return mergeKeys(keys, entries).count;
  const value = entries.find(keys[0]!)?.value;
  return value ? estimateCardinality(value) : 0;
}

export const hyperLogLogCommands: readonly RespCommand[] = define('hyperloglog', [
  {
    syntax: 'pfadd key [element ...]',
    flags: 'write denyoom fast',
    summary: 'Adds elements to a HyperLogLog.',
    change: pfadd,
  },
  {
    syntax: 'pfcount key ...',
    summary: 'Estimates the number of distinct elements.',
    read: pfcount,
  },
  {
    syntax: 'pfmerge destkey [sourcekey ...]',
    flags: 'write denyoom',
    summary: 'Combines several HyperLogLogs.',
    change: (args, entries) => {
      writeSketch(entries, args[1]!, mergeKeys(args.slice(1), entries));
      return ok;
    },
  },
]);
