import { type ByteReader, BytesError, type ByteWriter, fromLatin1 } from '#base';
import { checksBytes, readChecks, readCondition, writeChecks, writeCondition } from './check-codec.ts';
import { checkRange, indexIn } from './codec-checks.ts';
import {
  type Atomic,
  atomically,
  type Command,
  CommandType,
  type Condition,
  type EntryWrite,
  type IdempotencyStamp,
  idempotencyBytes,
  noTtl,
  type SessionStamp,
  type TransactionCommand,
  type TransactionWrite,
  type WriteHead,
} from './command.ts';
import { CompactDelete, manyWrites } from './compact-delete.ts';
import { databaseCount } from './database.ts';
import { checkFlags } from './flags.ts';
import { latestLevel } from './levels.ts';
import { type ItemsUpdate, type Update, UpdateType } from './update.ts';
import { readUpdate, updateBytes, writeUpdate } from './update-codec.ts';

/*
 * The encoding of one command. `command.ts` explains the fields. `|` means "followed by", and `[x]` is optional.
 *
 *   type:u8 | present:u8 | [condition] | [session] | [idempotency] | body
 *
 *   present    bit 0: a condition follows, bit 1: a session stamp, bit 2 (set, update, delete): an idempotency stamp,
 *              bit 3: a transaction ends with `atomic`, an update with newTtlMs:varint, a swap has `checksKeys`,
 *              a configure has `only`, a touch has `missedBytes`,
 *              bit 4: the checks of a transaction are compact, bit 5: the session stamp has `after`
 *   condition, checks  see `check-codec.ts`
 *   session    session:varint | sequence:varint | lowestUnanswered:varint | [after:varint]
 *   idempotency  key:16 raw bytes | fingerprint:16 raw bytes
 *   set        key:bytes | value:bytes | ttlMs:varint | flags:varint
 *   delete     key:bytes
 *   touch      count:varint | count x key:bytes | [isNegative:u8 | missedBytes:varint]
 *   setMany    count:varint | count x entry
 *   load       count:varint | count x entry
 *   clear, renew, salvage  nothing
 *   raise      level:varint
 *   seal       isSealed:u8
 *   flush      database:u8
 *   swap       database:u8 | database:u8
 *   entry      present:u8 | [condition] | key:bytes | value:bytes | ttlMs:varint | flags:varint
 *   update, prepare  key:bytes | update
 *   transaction  checks | count:varint | count x command | [atomic]
 *   atomic     mayExceed:u8 | count:varint | count x receipt:bytes
 *   openSession ttlMs:varint · closeSession id:varint · configure maxBytes:varint | eviction:text | [only:u8]
 *
 * The encoders reject everything that the decoders reject, because every node stops at an entry that it cannot read.
 */

// The bits of `present`.
const conditionBit = 1;
const sessionBit = 2;
const idempotencyBit = 4;
const extendedBit = 8;
const compactBit = 16;
const predecessorBit = 32;

/**
 * Whether to prefix-compress the checks. Only nodes that support `atomic` can read that form. Decoding it copies the
 * keys, so it pays off only for many checks.
 */
const hasCompactChecks = ({ atomic, checks }: TransactionCommand): boolean =>
  atomic !== undefined && checks.length > 1_000;

/** How to encode, decode and measure one command type. */
interface Definition<Kind extends Command> {
  /**
   * The bits of `present` that this command allows. Other bits must be rejected: replicas would diverge if one version
   * ignored a bit that another version applied.
   */
  readonly allowedBits: number;
  /** Writes the body, substituting `encodedNoTtl` for a TTL of `noTtl`. */
  write(writer: ByteWriter, command: Kind, encodedNoTtl: number): void;
  read(
    reader: ByteReader,
    condition: Condition | undefined,
    session: SessionStamp | undefined,
    idempotency: IdempotencyStamp | undefined,
    present: number,
  ): Kind;
  /** Returns the approximate size, which is used to split batches and limit queues. */
  bytes(command: Kind): number;
}

/** Append only: the log stores `ConfigureCommand.only` as an index into this array. */
const settings = ['maxBytes', 'eviction'] as const;

/** Approximate size of a command without its keys and values. */
const overheadBytes = 32;
/** Approximate overhead of each key in a touch, and of each receipt in a transaction. */
const touchedKeyOverheadBytes = 4;
const receiptOverheadBytes = 16;

const definitions: { readonly [Type in CommandType]: Definition<Extract<Command, { readonly type: Type }>> } = {
  [CommandType.set]: {
    allowedBits: conditionBit | sessionBit | idempotencyBit,
    write(writer, { key, value, ttlMs, flags }, encodedNoTtl) {
      writer
        .bytes(key)
        .bytes(value)
        .varint(ttlMs === noTtl ? encodedNoTtl : ttlMs)
        .varint(checkFlags(flags));
    },
    read(reader, condition, session, idempotency) {
      const key = reader.bytes();
      const value = reader.bytes();
      const ttlMs = reader.varint();
      const flags = checkFlags(reader.varint());
      return { type: CommandType.set, key, value, ttlMs, flags, condition, session, idempotency };
    },
    bytes: ({ key, value }) => value.length + key.length + overheadBytes,
  },
  [CommandType.delete]: {
    allowedBits: conditionBit | sessionBit | idempotencyBit,
    write: (writer, { key }) => void writer.bytes(key),
    read(reader, condition, session, idempotency) {
      return { type: CommandType.delete, key: reader.bytes(), condition, session, idempotency };
    },
    bytes: ({ key }) => key.length + overheadBytes,
  },
  [CommandType.touch]: {
    allowedBits: extendedBit,
    write(writer, { keys, missedBytes }) {
      writer.varint(keys.length);
      for (const key of keys) writer.bytes(key);
      if (missedBytes !== undefined) writer.u8(Number(missedBytes < 0)).varint(Math.abs(missedBytes));
    },
    read(reader, _condition, _session, _idempotency, present) {
      const keys = reader.many(() => reader.bytes());
      if ((present & extendedBit) === 0) return { type: CommandType.touch, keys };
      const sign = reader.u8() === 0 ? 1 : -1;
      return { type: CommandType.touch, keys, missedBytes: sign * reader.varint() };
    },
    bytes: ({ keys }) => keys.reduce((sum, key) => sum + key.length + touchedKeyOverheadBytes, overheadBytes),
  },
  [CommandType.openSession]: {
    allowedBits: 0,
    write: (writer, { ttlMs }) => void writer.varint(ttlMs),
    read: (reader) => ({ type: CommandType.openSession, ttlMs: reader.varint() }),
    bytes: () => overheadBytes,
  },
  [CommandType.closeSession]: {
    allowedBits: 0,
    write: (writer, { id }) => void writer.varint(id),
    read: (reader) => ({ type: CommandType.closeSession, id: reader.varint() }),
    bytes: () => overheadBytes,
  },
  [CommandType.configure]: {
    allowedBits: extendedBit,
    write(writer, { maxBytes, eviction, only }) {
      writer.varint(maxBytes).text(eviction);
      if (only !== undefined) writer.u8(indexIn(settings, only, 'setting'));
    },
    read(reader, _condition, _session, _idempotency, present) {
      const command = { type: CommandType.configure, maxBytes: reader.varint(), eviction: reader.text() };
      if ((present & extendedBit) === 0) return command;
      return { ...command, only: settings[checkRange(reader.u8(), settings.length - 1, 'setting')] };
    },
    bytes: () => overheadBytes,
  },
  [CommandType.setMany]: {
    allowedBits: sessionBit,
    write: (writer, { sets }, encodedNoTtl) => writeEntries(writer, sets, encodedNoTtl),
    read: (reader, _condition, session) => ({ type: CommandType.setMany, sets: readEntries(reader), session }),
    bytes: ({ sets }) => entriesBytes(sets),
  },
  [CommandType.load]: {
    allowedBits: sessionBit,
    write: (writer, { entries }, encodedNoTtl) => writeEntries(writer, entries, encodedNoTtl),
    read: (reader, _condition, session) => ({ type: CommandType.load, entries: readEntries(reader), session }),
    bytes: ({ entries }) => entriesBytes(entries),
  },
  [CommandType.update]: {
    allowedBits: conditionBit | sessionBit | idempotencyBit | extendedBit,
    write(writer, { key, update, newTtlMs }) {
      writeUpdate(writer.bytes(key), update);
      if (newTtlMs !== undefined) writer.varint(newTtlMs);
    },
    read(reader, condition, session, idempotency, present) {
      const key = reader.bytes();
      const command = { type: CommandType.update, key, update: readUpdate(reader), condition, session, idempotency };
      return (present & extendedBit) !== 0 ? { ...command, newTtlMs: reader.varint() } : command;
    },
    bytes: ({ key, update }) => key.length + updateBytes(update) + overheadBytes,
  },
  [CommandType.transaction]: {
    allowedBits: sessionBit | extendedBit | compactBit,
    write(writer, command, encodedNoTtl) {
      const { checks, writes, atomic } = command;
      writeChecks(writer, checks, hasCompactChecks(command));
      writer.varint(writes.length);
      for (const write of writes) encodeCommand(writer, checkedWrite(write), write.session, encodedNoTtl);
      if (atomic) writeAtomic(writer, atomic);
    },
    read(reader, _condition, session, _idempotency, present) {
      const checks = readChecks(reader, (present & compactBit) !== 0);
      const writes = readWrites(reader);
      const atomic = (present & extendedBit) !== 0 ? readAtomic(reader) : undefined;
      return { type: CommandType.transaction, checks, writes, atomic, session };
    },
    bytes: (command) =>
      checksBytes(command.checks, hasCompactChecks(command)) +
      command.writes.reduce((sum, write) => sum + commandBytes(write), overheadBytes) +
      (command.atomic?.receipts.reduce((sum, receipt) => sum + receipt.length + receiptOverheadBytes, 0) ?? 0),
  },
  [CommandType.clear]: {
    allowedBits: sessionBit,
    write() {},
    read: (_reader, _condition, session) => ({ type: CommandType.clear, session }),
    bytes: () => overheadBytes,
  },
  [CommandType.renew]: {
    allowedBits: 0,
    write() {},
    read: () => ({ type: CommandType.renew }),
    bytes: () => overheadBytes,
  },
  [CommandType.salvage]: {
    allowedBits: 0,
    write() {},
    read: () => ({ type: CommandType.salvage }),
    bytes: () => overheadBytes,
  },
  [CommandType.raise]: {
    allowedBits: 0,
    write: (writer, { level }) => void writer.varint(checkedLevel(level)),
    read: (reader) => ({ type: CommandType.raise, level: checkedLevel(reader.varint()) }),
    bytes: () => overheadBytes,
  },
  [CommandType.seal]: {
    allowedBits: 0,
    write: (writer, { isSealed }) => void writer.u8(Number(isSealed)),
    read: (reader) => ({ type: CommandType.seal, isSealed: reader.u8() !== 0 }),
    bytes: () => overheadBytes,
  },
  [CommandType.prepare]: {
    allowedBits: 0,
    write: (writer, { key, update }) => void writeUpdate(writer.bytes(key), checkedPreparation(update)),
    read: (reader) => ({
      type: CommandType.prepare,
      key: reader.bytes(),
      update: checkedPreparation(readUpdate(reader)),
    }),
    bytes: ({ key, update }) => key.length + updateBytes(update) + overheadBytes,
  },
  [CommandType.flush]: {
    allowedBits: sessionBit,
    write: (writer, { database }) => void writer.u8(checkedDatabase(database)),
    read: (reader, _condition, session) => ({
      type: CommandType.flush,
      database: checkedDatabase(reader.u8()),
      session,
    }),
    bytes: () => overheadBytes,
  },
  [CommandType.swap]: {
    allowedBits: sessionBit | extendedBit,
    write: (writer, { databases: [first, second] }) =>
      void writer.u8(checkedDatabase(first)).u8(checkedDatabase(second)),
    read: (reader, _condition, session, _idempotency, present) => ({
      type: CommandType.swap,
      databases: [checkedDatabase(reader.u8()), checkedDatabase(reader.u8())],
      checksKeys: (present & extendedBit) !== 0 || undefined,
      session,
    }),
    bytes: () => overheadBytes,
  },
};

function checkedDatabase(database: number): number {
  if (!Number.isInteger(database) || database < 0 || database >= databaseCount)
    throw new BytesError(`database must be less than ${databaseCount}, got ${database}`);
  return database;
}

function checkedLevel(level: number): number {
  if (level > latestLevel)
    throw new BytesError(`unsupported feature level ${level}; this version supports up to ${latestLevel}`);
  return level;
}

function checkedPreparation(update: Update): ItemsUpdate {
  if (update.type !== UpdateType.items) throw new BytesError('only collection updates can be prepared');
  return update;
}

/** The definition for a command type that is only known at run time. */
function definitionOf(type: CommandType): Definition<Command> | undefined {
  return definitions[type] as Definition<Command> | undefined;
}

/** Returns a command's approximate size, which is used to split batches and limit queues. */
export function commandBytes(command: Command): number {
  return definitionOf(command.type)!.bytes(command);
}

/** Encodes a command, using `session` as its stamp. Throws for any command that `readCommand` would reject. */
export function writeCommand(
  writer: ByteWriter,
  command: Command,
  session: SessionStamp | undefined = (command as WriteHead).session,
): void {
  encodeCommand(writer, command, session, noTtl);
}

/** Like `writeCommand`, for the log or the leader. No default TTL is added there, so `noTtl` becomes 0. */
export function writeLogCommand(
  writer: ByteWriter,
  command: Command,
  session: SessionStamp | undefined = (command as WriteHead).session,
): void {
  encodeCommand(writer, command, session, /* encodedNoTtl */ 0);
}

function encodeCommand(
  writer: ByteWriter,
  command: Command,
  session: SessionStamp | undefined,
  encodedNoTtl: number,
): void {
  const { type } = command;
  const { condition, idempotency } = command as WriteHead;
  const after = session?.after;
  const stampBits = (session ? sessionBit : 0) | (after ? predecessorBit : 0) | (idempotency ? idempotencyBit : 0);
  const compact = type === CommandType.transaction && hasCompactChecks(command) ? compactBit : 0;
  const present = (condition ? conditionBit : 0) | stampBits | (hasExtension(command) ? extendedBit : 0) | compact;
  const definition = definitionOf(type);
  if (!definition) throw new BytesError(`unknown command type ${type as number}`);
  checkPresent(present, definition, type);
  writer.u8(type).u8(present);
  if (condition) writeCondition(writer, condition);
  if (session) writer.varint(session.session).varint(session.sequence).varint(session.lowestUnanswered);
  if (after) writer.varint(after);
  if (idempotency) writeIdempotency(writer, idempotency);
  definition.write(writer, command, encodedNoTtl);
}

/**
 * Reads a command. Keys and values are views of the input. Throws a `BytesError` for an unknown type, and for bits that
 * are unknown or not allowed for the type.
 */
export function readCommand(reader: ByteReader): Command {
  const start = reader.offset;
  const type = reader.u8() as CommandType;
  const definition = definitionOf(type);
  if (!definition) throw new BytesError(`unknown command type ${type as number} at offset ${start}`);
  const present = reader.u8();
  checkPresent(present, definition, type);
  const condition = (present & conditionBit) !== 0 ? readCondition(reader) : undefined;
  const session = (present & sessionBit) !== 0 ? readSession(reader, present) : undefined;
  const idempotency = (present & idempotencyBit) !== 0 ? readIdempotency(reader) : undefined;
  return definition.read(reader, condition, session, idempotency, present);
}

/** Whether a command has the optional field that `extendedBit` stands for in its type. */
function hasExtension(command: Command): boolean {
  if (command.type === CommandType.update) return command.newTtlMs !== undefined;
  if (command.type === CommandType.transaction) return command.atomic !== undefined;
  if (command.type === CommandType.configure) return command.only !== undefined;
  if (command.type === CommandType.touch) return command.missedBytes !== undefined;
  return command.type === CommandType.swap && command.checksKeys === true;
}

function checkPresent(present: number, { allowedBits }: Definition<Command>, type: CommandType): void {
  // Only a session stamp can have `after`.
  const validBits = (present & sessionBit) === 0 ? allowedBits : allowedBits | predecessorBit;
  if ((present & ~validBits) !== 0)
    throw new BytesError(
      `command type ${type} has field bits ${present}; this version supports only the mask ${validBits}`,
    );
}

/** Reads a transaction's writes. In a large transaction, unconditional deletes use a form that needs less heap. */
function readWrites(reader: ByteReader): TransactionWrite[] {
  let count = 0;
  return reader.many(() => {
    const write = checkedWrite(readCommand(reader));
    const isPlainDelete = write.type === CommandType.delete && !write.condition;
    count++;
    return count > manyWrites && isPlainDelete ? new CompactDelete(fromLatin1(write.key)) : write;
  });
}

/** Checks that a transaction can contain a command. */
function checkedWrite(write: Command): TransactionWrite {
  const { type } = write;
  if (
    type !== CommandType.set &&
    type !== CommandType.setMany &&
    type !== CommandType.delete &&
    type !== CommandType.update &&
    type !== CommandType.clear &&
    type !== CommandType.flush
  )
    throw new BytesError(
      `a transaction must contain only sets, deletes, updates, clears and flushes, got command type ${type}`,
    );
  if (write.session || (write as WriteHead).idempotency)
    throw new BytesError('a write in a transaction must not have its own stamp');
  return write;
}

function writeEntries(writer: ByteWriter, entries: readonly EntryWrite[], encodedNoTtl: number): void {
  writer.varint(entries.length);
  for (const { condition, key, value, ttlMs, flags } of entries) {
    writer.u8(condition ? conditionBit : 0);
    if (condition) writeCondition(writer, condition);
    writer
      .bytes(key)
      .bytes(value)
      .varint(ttlMs === noTtl ? encodedNoTtl : ttlMs)
      .varint(checkFlags(flags));
  }
}

function readEntries(reader: ByteReader): EntryWrite[] {
  return reader.many(() => {
    const present = reader.u8();
    if (present > conditionBit) throw new BytesError(`unknown bits ${present} at offset ${reader.offset - 1}`);
    const condition = present === conditionBit ? readCondition(reader) : undefined;
    const key = reader.bytes();
    const value = reader.bytes();
    const ttlMs = reader.varint();
    return { key, value, ttlMs, flags: checkFlags(reader.varint()), condition };
  });
}

function writeAtomic(writer: ByteWriter, { mayExceed, receipts }: Atomic): void {
  writer.u8(Number(mayExceed)).varint(receipts.length);
  for (const receipt of receipts) writer.bytes(receipt);
}

function readAtomic(reader: ByteReader): Atomic {
  const bits = reader.u8();
  if (bits > 1) throw new BytesError(`unknown transaction bits ${bits}`);
  const receipts = reader.many(() => reader.bytes());
  return bits === 0 && receipts.length === 0 ? atomically : { mayExceed: bits === 1, receipts };
}

function readSession(reader: ByteReader, present: number): SessionStamp {
  const session = reader.varint();
  const sequence = reader.varint();
  const lowestUnanswered = reader.varint();
  if ((present & predecessorBit) === 0) return { session, sequence, lowestUnanswered };
  return { session, sequence, lowestUnanswered, after: reader.varint() };
}

function writeIdempotency(writer: ByteWriter, { key, fingerprint }: IdempotencyStamp): void {
  if (key.length !== idempotencyBytes || fingerprint.length !== idempotencyBytes)
    throw new BytesError(`each part of an idempotency stamp must be ${idempotencyBytes} bytes`);
  writer.raw(key).raw(fingerprint);
}

function readIdempotency(reader: ByteReader): IdempotencyStamp {
  return { key: reader.raw(idempotencyBytes), fingerprint: reader.raw(idempotencyBytes) };
}

function entriesBytes(entries: readonly EntryWrite[]): number {
  return entries.reduce((sum, entry) => sum + entry.key.length + entry.value.length + overheadBytes, overheadBytes);
}
