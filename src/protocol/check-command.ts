import { ByteWriter, objectBytes } from '#base';
import { type Command, CommandType, type EntryWrite } from './command.ts';
import { writeCommand } from './command-codec.ts';
import { hasTypePrefix } from './content-type.ts';
import { DcacheError } from './errors.ts';
import { type ItemsOperation, ItemsOperationType } from './items-update.ts';
import { keySizeFault, type Limits, maxLimits, valueSizeFault } from './limits.ts';
import { type Update, UpdateType } from './update.ts';

/**
 * Validates a command before it enters the log. Every node must be able to decode it, and every key and value that it
 * can create must be within the limits. Keys that are only read or deleted have no limit. Values that grow are checked
 * when the command is applied.
 *
 * Commands share log entries and peer frames, so each is checked before batching, and only its own client gets the
 * error. Throws a `DcacheError` with the code `too-large` or `bad-argument`.
 */
export function checkCommand(command: Command, limits: Limits): void {
  try {
    dryRun.start();
    if (command !== lastEncodable) writeCommand(dryRun, command);
    lastEncodable = dryRun.skippedBytes < maxCachedBytes ? command : undefined;
  } catch (cause) {
    throw new DcacheError('bad-argument', `the write is invalid: ${(cause as Error).message}; nothing was done`, {
      cause,
    });
  }
  checkSizes(command, limits);
}

/** A dry-run writer, which triggers all of an encoder's checks without copying keys or values. */
class DryRunWriter extends ByteWriter {
  /** The approximate memory held by the keys and values that were skipped since `start`. */
  skippedBytes = 0;

  start(): void {
    this.reset();
    this.skippedBytes = 0;
  }

  /** Skips the bytes, and discards what was written before them, so that the buffer stays small. */
  override raw({ length }: Uint8Array): this {
    this.reset();
    this.skippedBytes += length + objectBytes;
    return this;
  }
}

const dryRun = new DryRunWriter();
/**
 * The last command that encoded successfully, since consecutive stages check the same one. Large commands are not
 * cached, to avoid retaining their memory.
 */
let lastEncodable: Command | undefined;
const maxCachedBytes = 1_048_576;

/** Throws `too-large` if a key or value that the command can create exceeds the limits. */
export function checkSizes(command: Command, limits: Limits): void {
  switch (command.type) {
    case CommandType.set:
      return checkEntry(command, limits);
    case CommandType.update:
      checkKeySize(command.key, limits);
      return checkUpdate(command.update, limits);
    case CommandType.setMany:
      for (const entry of command.sets) checkEntry(entry, limits);
      return;
    case CommandType.load:
      for (const entry of command.entries) checkEntry(entry, limits);
      return;
    case CommandType.transaction:
      for (const write of command.writes) checkSizes(write, limits);
      return;
    case CommandType.delete:
    case CommandType.touch:
    case CommandType.openSession:
    case CommandType.closeSession:
    case CommandType.configure:
    case CommandType.clear:
    case CommandType.flush:
    case CommandType.swap:
    case CommandType.renew:
    case CommandType.salvage:
    case CommandType.raise:
    case CommandType.seal:
    case CommandType.prepare:
      return;
    default:
      command satisfies never;
  }
}

function checkEntry({ key, value, flags }: EntryWrite, limits: Limits): void {
  checkKeySize(key, limits);
  checkStoredValue(value, flags, limits);
}

function checkUpdate(update: Update, limits: Limits): void {
  switch (update.type) {
    case UpdateType.replace:
      return checkStoredValue(update.value, update.flags, limits);
    case UpdateType.append:
    case UpdateType.setRange:
      // Every node allocates a value of this size.
      return throwIfTooLarge(valueSizeFault(update.maxBytes, maxLimits));
    case UpdateType.move:
      return checkKeySize(update.to, limits);
    case UpdateType.items:
      return checkItems(update.operation, limits);
    case UpdateType.add:
    case UpdateType.expire:
      return;
    default:
      update satisfies never;
  }
}

/** Applies the value size limit to each member and element. */
function checkItems(operation: ItemsOperation, limits: Limits): void {
  switch (operation.type) {
    case ItemsOperationType.put:
    case ItemsOperationType.putTimed:
      for (const { member, value } of operation.items)
        throwIfTooLarge(valueSizeFault(Math.max(member.length, value.length), limits));
      return;
    case ItemsOperationType.insert:
      for (const element of operation.elements) throwIfTooLarge(valueSizeFault(element.length, limits));
      return;
    case ItemsOperationType.beside:
    case ItemsOperationType.replace:
      return throwIfTooLarge(valueSizeFault(operation.element.length, limits));
    case ItemsOperationType.transfer:
      return checkKeySize(operation.to, limits);
    case ItemsOperationType.remove:
    case ItemsOperationType.expire:
    case ItemsOperationType.cut:
    case ItemsOperationType.drop:
    case ItemsOperationType.combine:
    case ItemsOperationType.select:
    case ItemsOperationType.sort:
      return;
    default:
      operation satisfies never;
  }
}

function checkKeySize({ length }: Uint8Array, limits: Limits): void {
  throwIfTooLarge(keySizeFault(length, limits));
}

/** Checks a value's size, excluding its media type prefix. */
function checkStoredValue(value: Uint8Array, flags: number, limits: Limits): void {
  // The prefix is a length byte, followed by the media type.
  const typeBytes = hasTypePrefix(flags) ? (value[0] ?? 0) + 1 : 0;
  throwIfTooLarge(valueSizeFault(value.length - typeBytes, limits));
}

function throwIfTooLarge(fault: string | undefined): void {
  if (fault) throw new DcacheError('too-large', fault);
}
