import {
  type Command,
  CommandType,
  type ItemsOperation,
  ItemsOperationType,
  keySizeFault,
  type Limits,
  RespError,
  RespRequestReader,
  type RespTooLargeError,
  UpdateType,
  valueSizeFault,
} from '@dcache/protocol/commands';

/**
 * Checks the limits that all protocols have for keys and values. The log checks values that grow. Throws a `RespError`.
 */
export function checkSizes(command: Command, limits: Limits): void {
  switch (command.type) {
    case CommandType.set:
      checkSize(command.key, command.value, limits);
      return;
    case CommandType.update: {
      const { key, update } = command;
      checkSize(key, update.type === UpdateType.replace ? update.value : undefined, limits);
      if (update.type === UpdateType.move) checkSize(update.to, undefined, limits);
      if (update.type === UpdateType.items) checkItems(update.operation, limits);
      return;
    }
    case CommandType.setMany:
      for (const { key, value } of command.sets) checkSize(key, value, limits);
      return;
  }
}

/** A member or an element has the limit of a value. */
function checkItems(operation: ItemsOperation, limits: Limits): void {
  switch (operation.type) {
    case ItemsOperationType.put:
      for (const { member, value } of operation.items) {
        checkItem(member, limits);
        checkItem(value, limits);
      }
      return;
    case ItemsOperationType.insert:
      for (const element of operation.elements) checkItem(element, limits);
      return;
    case ItemsOperationType.beside:
    case ItemsOperationType.replace:
      checkItem(operation.element, limits);
      return;
    case ItemsOperationType.transfer:
      refuse(keySizeFault(operation.to.length, limits));
      return;
    case ItemsOperationType.combine:
      for (const key of operation.keys) refuse(keySizeFault(key.length, limits));
      return;
    case ItemsOperationType.select:
    case ItemsOperationType.sort:
      refuse(keySizeFault(operation.from.length, limits));
  }
}

function checkItem({ length }: Uint8Array, limits: Limits): void {
  refuse(valueSizeFault(length, limits));
}

function refuse(fault: string | undefined): void {
  if (fault) throw new RespError(`ERR ${fault}`);
}

/** Throws a `RespError` for a key or value that is too large. */
export function checkSize(key: Uint8Array, value: Uint8Array | undefined, limits: Limits): void {
  refuse(keySizeFault(key.length, limits) ?? (value && valueSizeFault(value.length, limits)));
}

/** The reply to a command that exceeds a limit. */
export function tooLarge({ argumentBytes }: RespTooLargeError, limits: Limits): RespError {
  const fault =
    valueSizeFault(argumentBytes, limits) ??
    `the command takes more than ${maxCommandBytesOf(limits)} bytes; divide it, or raise --max-value-bytes`;
  return new RespError(`ERR ${fault}`);
}

/** Limit for one argument. Scripts and transactions may be larger than a value. */
function maxArgumentBytesOf({ maxValueBytes, maxKeyBytes }: Limits): number {
  return Math.max(2 * maxValueBytes, maxKeyBytes, 1_048_576);
}

function maxCommandBytesOf(limits: Limits): number {
  return maxArgumentBytesOf(limits) + 16 * 1_048_576;
}

export function requestReader(limits: Limits): RespRequestReader {
  return new RespRequestReader({
    maxArgumentBytes: maxArgumentBytesOf(limits),
    maxCommandBytes: maxCommandBytesOf(limits),
  });
}
