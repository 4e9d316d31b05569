import { type Command, CommandType, type TransactionWrite } from './command.ts';
import { UpdateType } from './update.ts';

/**
 * Parsing, encoding or applying this many items can block a node for a good part of an election timeout.
 * (docs/design/commands.md#large-commands)
 */
export const manyItems = 50_000;

/** Returns the number of entries or collection items in a write. */
export function itemCount(command: Command | TransactionWrite): number {
  if (command.type === CommandType.setMany) return command.sets.length;
  if (command.type === CommandType.transaction) return command.writes.reduce((sum, write) => sum + itemCount(write), 0);
  if (command.type !== CommandType.update || command.update.type !== UpdateType.items) return 1;
  const { operation } = command.update;
  if ('items' in operation) return operation.items.length;
  if ('members' in operation) return operation.members.length;
  return 'elements' in operation ? operation.elements.length : 1;
}
