import { hostLimits } from '#base';
import {
  type Command,
  checkCommand,
  keySizeFault,
  type Limits,
  orRaiseValueLimit,
  oversizeClause,
  RespError,
  RespRequestReader,
  type RespTooLargeError,
  valueSizeFault,
} from '#protocol/commands';
import { toError } from './errors.ts';

const maxArguments = hostLimits().request.commandArguments;

/** Validates one write of a transaction. Throws a `RespError`, so that only its own command fails. */
export function checkWrite(command: Command, limits: Limits): void {
  try {
    checkCommand(command, limits);
  } catch (error) {
    throw toError(error);
  }
}

function throwIfFault(fault: string | undefined): void {
  if (fault) throw new RespError(`ERR ${fault}`);
}

/** Throws a `RespError` for a key or value that is too large. */
export function checkSize(key: Uint8Array, value: Uint8Array | undefined, limits: Limits): void {
  throwIfFault(keySizeFault(key.length, limits) ?? (value && valueSizeFault(value.length, limits)));
}

/** The reply to a command that exceeds a limit. `argumentBytes` is 0 if the command has too many arguments. */
export function tooLargeError({ argumentBytes }: RespTooLargeError, limits: Limits): RespError {
  if (argumentBytes === 0)
    return new RespError(
      `ERR the command has more than ${maxArguments} arguments, the limit for this node's memory; split the command`,
    );
  const fault =
    valueSizeFault(argumentBytes, limits) ??
    `${oversizeClause('command', `more than ${maxCommandBytesOf(limits)}`)}; split it${orRaiseValueLimit()}`;
  return new RespError(`ERR ${fault}`);
}

/** Returns the size limit for one argument. Scripts and transactions may be larger than a value. */
function maxArgumentBytesOf({ maxValueBytes, maxKeyBytes }: Limits): number {
  return Math.max(2 * maxValueBytes, maxKeyBytes, 1_048_576);
}

function maxCommandBytesOf(limits: Limits): number {
  return maxArgumentBytesOf(limits) + hostLimits().request.commandExtraBytes;
}

export function createRequestReader(limits: Limits): RespRequestReader {
  return new RespRequestReader({
    maxArgumentBytes: maxArgumentBytesOf(limits),
    maxArguments,
    maxCommandBytes: maxCommandBytesOf(limits),
  });
}
