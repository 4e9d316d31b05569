import { ByteReader, BytesError, ByteWriter, lendBuffer, tie } from '#base';
import { type Command, CommandType } from './command.ts';
import { commandBytes, readCommand, writeLogCommand } from './command-codec.ts';

/*
 * An entry of the replicated log:
 *
 *   0  format:u8    1
 *   1  type:u8      1 = commands
 *   2  slot:u16     the shard of the key space; 0 while one group has all slots
 *   4  stampMs:u64  the leader's log time
 *  12  count:varint | count x command
 */

export const logEntryFormat = 1;
/** The key space is not sharded, so every entry has this slot. */
const onlySlot = 0;
const stampOffset = 4;
/** An upper bound for the size of the fields before the commands. */
const maxHeaderBytes = 32;

// Append only: these numbers are in the log.
export const LogEntryType = { commands: 1 } as const;

/** Maximum size of a batch. A larger command gets its own entry. */
export const maxBatchBytes = 1_048_576;

export interface LogEntry {
  /** Log time in milliseconds, which decides what has expired. Never lower than in the previous entry. */
  readonly stampMs: number;
  readonly commands: readonly Command[];
}

/** Small entries are encoded in a scratch buffer and copied to their exact size, because the log retains them. */
const scratchBytes = 65_536;
const scratch = new ByteWriter(scratchBytes);

/**
 * Encodes an entry. `commandsBytes` estimates the commands' size, so that the buffer need not grow. A large result may
 * be a view of a pooled buffer. `tie` records that, so that the log can later return the buffer to the pool.
 */
export function encodeLogEntry(
  entry: LogEntry,
  commandsBytes: number = entry.commands.reduce((sum, command) => sum + commandBytes(command), 0),
): Uint8Array {
  const capacity = commandsBytes + maxHeaderBytes;
  const usesPool = commandsBytes >= scratchBytes && entry.commands.every(isCopiedOnApply);
  const pooledBuffer = usesPool ? lendBuffer(capacity) : undefined;
  const bufferOrCapacity = pooledBuffer ? new Uint8Array(pooledBuffer.buffer, 0, pooledBuffer.length) : capacity;
  // The size is only an estimate, so leave a margin.
  const fitsScratch = 2 * commandsBytes < scratchBytes;
  const writer = fitsScratch ? scratch : new ByteWriter(bufferOrCapacity);
  writer.reset();
  writer.u8(logEntryFormat).u8(LogEntryType.commands).u16(onlySlot).u64(entry.stampMs).varint(entry.commands.length);
  for (const command of entry.commands) writeLogCommand(writer, command);
  const data = fitsScratch ? writer.copy() : writer.finish();
  if (pooledBuffer) tie(data, pooledBuffer);
  return data;
}

/** Whether applying a command copies all its bytes, so that its buffer can be reused. */
function isCopiedOnApply(command: Command): boolean {
  if (command.type === CommandType.transaction)
    return !command.atomic?.receipts.length && command.writes.every(isCopiedOnApply);
  return command.type === CommandType.set || command.type === CommandType.setMany;
}

/**
 * Decodes an entry. Keys and values are views of `bytes`. Throws a `BytesError` for an unknown format or type: a node
 * that cannot read an entry must stop, and never skip it.
 *
 * Version 0.2.0 could write commands with invalid numbers. It could not read them back, so no node has applied them. If
 * you pass `onSkipped`, each such command is reported and replaced with a no-op.
 */
export function decodeLogEntry(bytes: Uint8Array, onSkipped?: (command: Command, fault: string) => void): LogEntry {
  const reader = new ByteReader(bytes);
  const format = reader.u8();
  if (format !== logEntryFormat)
    throw new BytesError(
      `log entry has format ${format}, but this version reads only format ${logEntryFormat}; a newer version wrote it, so run that version`,
    );
  const type = reader.u8();
  if (type !== LogEntryType.commands) throw new BytesError(`unknown log entry type ${type}`);
  const slot = reader.u16();
  if (slot !== onlySlot)
    throw new BytesError(
      `log entry is for slot ${slot}, but this version supports only slot 0; a newer version wrote it, so run that version`,
    );
  const stampMs = reader.u64();
  const commands = onSkipped ? readValidCommands(reader, onSkipped) : reader.many(readCommand);
  reader.end();
  return { stampMs, commands };
}

/** Reads an encoded entry's timestamp without decoding its commands. */
export function stampOfEntry(bytes: Uint8Array): number {
  return new ByteReader(bytes, stampOffset).u64();
}

const noChange: Command = { type: CommandType.touch, keys: [] };

/** Reads all commands. Replaces each invalid one with a no-op, so that the others keep their positions. */
function readValidCommands(reader: ByteReader, onSkipped: (command: Command, fault: string) => void): Command[] {
  const faults: string[] = [];
  // Use `bind`: V8 allocates a function literal assigned to a property in the old generation, where it would keep the
  // entry alive until a full garbage collection.
  reader.onInvalid = faults.push.bind(faults);
  return reader.many(() => {
    const command = readCommand(reader);
    if (faults.length === 0) return command;
    onSkipped(command, faults.at(-1)!);
    faults.length = 0;
    return noChange;
  });
}
