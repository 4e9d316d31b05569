import { type Command, CommandType, ItemsOperationType, type UpdateCommand, UpdateType } from '#protocol/commands';

type KeyUpdate = Pick<UpdateCommand, 'key' | 'update'>;

/** Returns the keys that a command may change, or `all` if it may change any key. */
export function changedKeysOf(command: Command): readonly Uint8Array[] | 'all' {
  switch (command.type) {
    case CommandType.set:
    case CommandType.delete:
      return [command.key];
    case CommandType.update:
      return writtenKeysOf(command);
    case CommandType.setMany:
      return command.sets.map(({ key }) => key);
    case CommandType.load:
      return command.entries.map(({ key }) => key);
    case CommandType.clear:
    case CommandType.flush:
    case CommandType.swap:
    case CommandType.renew:
    case CommandType.salvage:
      return 'all';
    case CommandType.transaction: {
      const keys: Uint8Array[] = [];
      for (const write of command.writes) {
        const changed = changedKeysOf(write);
        if (changed === 'all') return 'all';
        for (const key of changed) keys.push(key);
      }
      return keys;
    }
    case CommandType.touch:
    case CommandType.openSession:
    case CommandType.closeSession:
    case CommandType.configure:
    case CommandType.raise:
    case CommandType.seal:
    case CommandType.prepare:
      return [];
  }
}

/** Returns the keys that an update changes, including the destination of a move or transfer. */
function writtenKeysOf({ key, update }: KeyUpdate): readonly Uint8Array[] {
  if (update.type === UpdateType.move) return [key, update.to];
  const isTransfer = update.type === UpdateType.items && update.operation.type === ItemsOperationType.transfer;
  return isTransfer ? [key, update.operation.to] : [key];
}

/** Returns the keys that an update reads or writes. */
export function usedKeysOf(command: KeyUpdate): readonly Uint8Array[] {
  const { key, update } = command;
  if (update.type !== UpdateType.items) return writtenKeysOf(command);
  const { operation } = update;
  if (operation.type === ItemsOperationType.combine) return [key, ...operation.keys];
  const hasSourceKey = operation.type === ItemsOperationType.select || operation.type === ItemsOperationType.sort;
  return hasSourceKey ? [key, operation.from] : writtenKeysOf(command);
}
