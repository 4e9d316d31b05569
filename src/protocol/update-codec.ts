import { type ByteReader, BytesError, type ByteWriter, fromUtf8 } from '#base';
import { checkRange, indexIn } from './codec-checks.ts';
import { readExpiry, toExpireCondition, writeExpiry } from './expiry.ts';
import { checkFlags } from './flags.ts';
import { itemsUpdateBytes, readItemsUpdate, writeItemsUpdate } from './items-codec.ts';
import { isInteger64, type MoveUpdate, parseInteger, type Update, UpdateType, valueEvents } from './update.ts';

/*
 * The encoding of an update: type:u8 | body
 *
 *   add       amount:text | expiry
 *   append    bytes | maxBytes:varint
 *   setRange  offset:varint | bytes | maxBytes:varint
 *   replace   value:bytes | flags:varint | expiry
 *   expire    expiry | only:u8
 *   items     see items-codec.ts
 *   move      to:bytes | bits:u8 (1 fails if the destination exists, 2 keeps the source)
 *   named     event:u8 | update     (a setRange or replace with `event`)
 *
 * In these bodies, `expiry` stands for type:u8 | ms:varint.
 */

/** The bits for a `move`'s `isCareful` and `keeps` fields. `all` is the mask of the valid bits. */
const MoveBit = { rejectsOverwrite: 1, keepsSource: 2, all: 3 } as const;

const notInteger64 = 'the amount must be a 64-bit integer';
/** The approximate size of an `add` or `expire`, which contain only numbers. */
const numericUpdateBytes = 20;

export function writeUpdate(writer: ByteWriter, update: Update): void {
  if ((update.type === UpdateType.setRange || update.type === UpdateType.replace) && update.event !== undefined)
    writer.u8(UpdateType.named).u8(indexIn(valueEvents, update.event, 'event'));
  writer.u8(update.type);
  switch (update.type) {
    case UpdateType.add:
      if (!isInteger64(update.amount)) throw new BytesError(notInteger64);
      writer.text(String(update.amount));
      writeExpiry(writer, update.expiry);
      return;
    case UpdateType.append:
      writer.bytes(update.bytes).varint(update.maxBytes);
      return;
    case UpdateType.setRange:
      writer.varint(update.offset).bytes(update.bytes).varint(update.maxBytes);
      return;
    case UpdateType.replace:
      writer.bytes(update.value).varint(checkFlags(update.flags));
      writeExpiry(writer, update.expiry);
      return;
    case UpdateType.expire:
      writeExpiry(writer, update.expiry);
      writer.u8(toExpireCondition(update.only));
      return;
    case UpdateType.items:
      writeItemsUpdate(writer, update);
      return;
    case UpdateType.move:
      writer
        .bytes(update.to)
        .u8((update.isCareful ? MoveBit.rejectsOverwrite : 0) | (update.keeps ? MoveBit.keepsSource : 0));
      return;
    default:
      throw new BytesError(`unknown update type ${(update as Update).type}`);
  }
}

/** Decodes an update. Throws a `BytesError` for an unknown type. */
export function readUpdate(reader: ByteReader): Update {
  const type = reader.u8() as UpdateType;
  switch (type) {
    case UpdateType.add:
      return { type, amount: readAmount(reader), expiry: readExpiry(reader) };
    case UpdateType.append:
      return { type, bytes: reader.bytes(), maxBytes: reader.varint() };
    case UpdateType.setRange:
      return { type, offset: reader.varint(), bytes: reader.bytes(), maxBytes: reader.varint() };
    case UpdateType.replace:
      return { type, value: reader.bytes(), flags: checkFlags(reader.varint()), expiry: readExpiry(reader) };
    case UpdateType.expire:
      return { type, expiry: readExpiry(reader), only: toExpireCondition(reader.u8()) };
    case UpdateType.items:
      return readItemsUpdate(reader);
    case UpdateType.move:
      return readMove(reader);
    case UpdateType.named:
      return readNamed(reader);
    default:
      throw new BytesError(`unknown update type ${type as number}`);
  }
}

/** Approximate size of an update. */
export function updateBytes(update: Update): number {
  if (update.type === UpdateType.replace) return update.value.length;
  if (update.type === UpdateType.items) return itemsUpdateBytes(update);
  if (update.type === UpdateType.move) return update.to.length + 4;
  if (update.type === UpdateType.append || update.type === UpdateType.setRange) return update.bytes.length;
  return numericUpdateBytes;
}

/** Reads a keyspace event name and the update that it belongs to. */
function readNamed(reader: ByteReader): Update {
  const event = valueEvents[reader.u8()];
  const update = readUpdate(reader);
  const { type } = update;
  if (event === undefined || (type !== UpdateType.setRange && type !== UpdateType.replace) || update.event)
    throw new BytesError(`update type ${type} cannot have the event name ${event}`);
  // Avoid object spread, which is slower here.
  if (type === UpdateType.replace)
    return { type, value: update.value, flags: update.flags, expiry: update.expiry, event };
  return { type, offset: update.offset, bytes: update.bytes, maxBytes: update.maxBytes, event };
}

function readMove(reader: ByteReader): MoveUpdate {
  const to = reader.bytes();
  const bits = checkRange(reader.u8(), MoveBit.all, 'move');
  const move = { type: UpdateType.move, to, isCareful: (bits & MoveBit.rejectsOverwrite) !== 0 };
  return (bits & MoveBit.keepsSource) === 0 ? move : { ...move, keeps: true };
}

/**
 * Reads an increment's amount. Also accepts non-canonical integers, such as `01`. An invalid amount throws, unless the
 * reader has an `onInvalid` handler, in which case the result is only a placeholder.
 */
function readAmount(reader: ByteReader): bigint {
  const bytes = reader.bytes();
  const parsed = parseInteger(bytes);
  if (parsed !== undefined) return parsed;
  const text = fromUtf8(bytes);
  const amount = /^-?\d{1,19}$/.test(text) ? BigInt(text) : undefined;
  if (amount === undefined || !isInteger64(amount)) reader.invalid(notInteger64);
  return amount ?? 0n;
}
