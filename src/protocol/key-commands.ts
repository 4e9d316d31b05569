import { fromUtf8 } from '#base';
import { type Command, CommandType, type Reply, ReplyType, type SessionStamp } from './command.ts';
import { ExpireOnly, type Expiry } from './expiry.ts';
import { UpdateType } from './update.ts';

/** A key that was found by a scan. */
export interface FoundKey {
  readonly key: Uint8Array;
  readonly revision: number;
  /** The expiry time in milliseconds of log time, or 0 if the key never expires. */
  readonly expiresAtMs: number;
  /** Set if the key holds a collection: its Redis type name and item count. */
  readonly collection?: { readonly type: string; readonly items: number } | undefined;
}

/** Builds the command that adds `amount` to an integer value. `expiry` applies only if the key is new. */
export function incrementCommand(
  key: Uint8Array,
  amount: bigint,
  expiry: Expiry,
  session?: SessionStamp | undefined,
): Command {
  return { type: CommandType.update, key, update: { type: UpdateType.add, amount, expiry }, session };
}

/** Builds the update that changes a key's expiry. It is unrelated to `CommandType.touch`, which records reads. */
export function touchCommand(key: Uint8Array, expiry: Expiry, session?: SessionStamp | undefined): Command {
  const update = { type: UpdateType.expire, expiry, only: ExpireOnly.always };
  return { type: CommandType.update, key, update, session };
}

export function deleteManyCommand(keys: readonly Uint8Array[], session?: SessionStamp | undefined): Command {
  const writes = keys.map((key) => ({ type: CommandType.delete, key }));
  return { type: CommandType.transaction, checks: [], writes, session };
}

/** Extracts the new value from the reply to an increment. */
export function sumOf({ value }: Reply): bigint {
  return BigInt(fromUtf8(value ?? new Uint8Array()));
}

/** Returns the number of keys that a `deleteManyCommand` deleted. */
export function deletedOf({ results = [] }: Reply): number {
  return results.filter(({ type }) => type === ReplyType.ok).length;
}
