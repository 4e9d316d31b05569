import {
  type Command,
  CommandType,
  type EntryWrite,
  ExpiryType,
  isLibrariesKey,
  noTtl,
  type TransactionWrite,
  type UpdateCommand,
  UpdateType,
} from '#protocol/commands';

/**
 * Adds this node's default TTL to each write that sets a whole value without a TTL, or that can create an entry. A
 * `defaultTtlMs` of 0 means that there is no default.
 */
export function withDefaultTtl(command: Command, defaultTtlMs: number): Command {
  switch (command.type) {
    case CommandType.set:
      return withTtl(command, defaultTtlMs);
    case CommandType.setMany:
      // An import can have tens of thousands of entries, and most commands need no copy.
      if (command.sets.every((entry) => ttlOf(entry, defaultTtlMs) === entry.ttlMs)) return command;
      return { ...command, sets: command.sets.map((entry) => withTtl(entry, defaultTtlMs)) };
    case CommandType.update:
      return defaultTtlMs === 0 ? command : withUpdateTtl(command, defaultTtlMs);
    case CommandType.transaction:
      if (defaultTtlMs === 0) return command;
      return {
        ...command,
        writes: command.writes.map((write) => withDefaultTtl(write, defaultTtlMs) as TransactionWrite),
      };
    default:
      return command;
  }
}

function withTtl<Write extends EntryWrite>(write: Write, defaultTtlMs: number): Write {
  const ttlMs = ttlOf(write, defaultTtlMs);
  return ttlMs === write.ttlMs ? write : { ...write, ttlMs };
}

/**
 * Resolves a write's TTL. In the write, 0 means unspecified and `noTtl` means never; in the result, 0 means never. The
 * entry that stores functions and settings never gets the default.
 */
function ttlOf({ key, ttlMs }: EntryWrite, defaultTtlMs: number): number {
  if (ttlMs !== 0) return ttlMs === noTtl ? 0 : ttlMs;
  return isLibrariesKey(key) ? 0 : defaultTtlMs;
}

/** Applies the default TTL to an update that may create an entry, or that replaces a value without giving a TTL. */
function withUpdateTtl(command: UpdateCommand, newTtlMs: number): UpdateCommand {
  const { update } = command;
  const expiry = { type: ExpiryType.after, ms: newTtlMs };
  switch (update.type) {
    case UpdateType.items:
      return { ...command, update: { ...update, newTtlMs } };
    case UpdateType.add:
      return update.expiry.type === ExpiryType.keep ? { ...command, update: { ...update, expiry } } : command;
    case UpdateType.replace:
      if (update.expiry.type === ExpiryType.keep) return { ...command, newTtlMs };
      // An update with an event comes from a script or transaction, which has already determined the TTL.
      return update.expiry.type === ExpiryType.never && !update.event
        ? { ...command, update: { ...update, expiry } }
        : command;
    case UpdateType.append:
    case UpdateType.setRange:
      return { ...command, newTtlMs };
    case UpdateType.expire:
    case UpdateType.move:
      return command;
  }
}
