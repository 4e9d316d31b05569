import { formatDouble, fromLatin1, utf8 } from '#base';
import type { LuaConverters, LuaWriter } from '#lua';
import {
  type ElementWriter,
  type ItemsShape,
  noReply,
  nullArray,
  RespBigNumber,
  RespDouble,
  RespEncoded,
  RespError,
  RespItems,
  RespMap,
  RespPairs,
  RespPush,
  RespReplies,
  type RespReply,
  RespSet,
  RespSimple,
  RespVerbatim,
} from '#protocol/commands';

/* Conversions between RESP replies and Lua values. */

const oneLine = (text: string): string => text.replace(/[\r\n]/g, ' ');

/** Converts typed Lua tables, such as `{err = …}`, to replies. */
export const typedReplies: LuaConverters<RespReply> = {
  err: (text) => new RespError(text),
  // A status holds one character per byte, so the text is converted to its UTF-8 bytes.
  ok: (text) => new RespSimple(fromLatin1(utf8(oneLine(text)))),
  double: (value) => new RespDouble(value),
  map: (pairs) => new RespMap(pairs),
  set: (items) => new RespSet(items),
  big_number: (digits) => new RespBigNumber(oneLine(digits)),
  verbatim_string: (text) => new RespVerbatim(text),
};

/** Writes a reply as the Lua value that `redis.call` returns, using the RESP2 conversion rules. */
export function writeReply(writer: LuaWriter, reply: RespReply): void {
  if (reply instanceof Uint8Array || typeof reply === 'string') writer.string(reply);
  else if (typeof reply === 'number' || typeof reply === 'bigint' || typeof reply === 'boolean')
    writer.number(Number(reply));
  else if (reply === undefined || reply === nullArray || reply === noReply) writer.boolean(false);
  else if (reply instanceof RespItems) writeAllItems(writer, reply, /* isTyped */ false);
  else if (reply instanceof RespSimple) writer.status(reply.text);
  else if (reply instanceof RespError) writer.error(reply.message);
  else if (reply instanceof RespDouble) writer.string(reply.text ?? formatDouble(reply.value));
  else if (reply instanceof RespVerbatim) writer.string(reply.text);
  else if (reply instanceof RespBigNumber) writer.string(reply.digits);
  else if (reply instanceof RespMap && reply.isNested) writeList(writer, reply.pairs, writeReply);
  else if (reply instanceof RespMap || reply instanceof RespPairs)
    writePairs(writer.list(2 * reply.pairs.length), reply.pairs, writeReply);
  // Replies are encoded in advance only for clients, so a script never receives a `RespEncoded`.
  else if (reply instanceof RespEncoded) throw new Error('a script received an encoded reply');
  else if (reply instanceof RespReplies) writeList(writer, reply.all, writeReply);
  else writeList(writer, reply instanceof RespPush || reply instanceof RespSet ? reply.items : reply, writeReply);
}

/** Like `writeReply`, but with the RESP3 conversions, which wrap values in typed tables such as `{double = …}`. */
export function writeTypedReply(writer: LuaWriter, reply: RespReply): void {
  const beginTypedTable = (name: string): LuaWriter => writer.table(1).string(name);
  if (reply === undefined || reply === nullArray || reply === noReply) writer.null();
  else if (reply instanceof RespItems) writeAllItems(writer, reply, /* isTyped */ true);
  else if (reply instanceof RespDouble) beginTypedTable('double').number(reply.value);
  else if (reply instanceof RespBigNumber) beginTypedTable('big_number').string(reply.digits);
  else if (reply instanceof RespVerbatim)
    beginTypedTable('verbatim_string').table(2).string('format').string('txt').string('string').string(reply.text);
  else if (reply instanceof RespMap)
    writePairs(beginTypedTable('map').table(reply.pairs.length), reply.pairs, writeTypedReply);
  else if (reply instanceof RespSet) {
    beginTypedTable('set').table(reply.items.length);
    for (const item of reply.items) {
      writeTypedReply(writer, item);
      writer.boolean(true);
    }
  } else if (reply instanceof RespPairs) writeList(writer, reply.pairs, writeTypedReply);
  else if (reply instanceof RespReplies) writeList(writer, reply.all, writeTypedReply);
  else if (Array.isArray(reply)) writeList(writer, reply, writeTypedReply);
  else writeReply(writer, reply);
}

/** Writes items as `writeReply` or, if `isTyped` is set, as `writeTypedReply` would write their expanded form. */
function writeAllItems(writer: LuaWriter, items: RespItems, isTyped: boolean): void {
  openItems(writer, items.shape, items.count, isTyped);
  writeItems(writer, items, isTyped);
}

/** Starts the table for `count` items. Call `writeItems` afterwards. */
export function openItems(writer: LuaWriter, shape: ItemsShape, count: number, isTyped: boolean): void {
  const isFlat = shape === 'flat' || (!isTyped && (shape === 'map' || shape === 'pairs'));
  if (isTyped && (shape === 'map' || shape === 'set')) writer.table(1).string(shape).table(count);
  else if (shape !== 'single') writer.list(isFlat ? 2 * count : count);
}

export function writeItems(writer: LuaWriter, items: RespItems, isTyped: boolean): void {
  const elements: ElementWriter = {
    bulk(source, from, to) {
      writer.stringAt(source, from, to);
      if (isTyped && items.shape === 'set') writer.boolean(true);
    },
    double: (value) => (isTyped ? writer.table(1).string('double').number(value) : writer.string(formatDouble(value))),
    doubleText: (value) => writer.string(formatDouble(value)),
    array: (length) => writer.list(length),
  };
  items.writeTo(elements, /* nestsPairs */ isTyped);
}

function writeList(writer: LuaWriter, items: readonly RespReply[], write: typeof writeReply): void {
  writer.list(items.length);
  for (const item of items) write(writer, item);
}

/** Writes alternating keys and values into a list or table that the caller has opened. */
function writePairs(writer: LuaWriter, pairs: RespMap['pairs'], write: typeof writeReply): void {
  for (const pair of pairs) {
    write(writer, pair[0]);
    write(writer, pair[1]);
  }
}
