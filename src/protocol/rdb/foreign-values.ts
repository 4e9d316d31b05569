import { PayloadError, type PayloadReader } from './payload-reader.ts';

/*
 * Skips value types that dcache does not support, reading just enough to name them and find their end.
 */

const letters = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';

/** Skips a module's data and returns its type name. The module ID packs nine 6-bit characters and a 10-bit version. */
export function skipModule(reader: PayloadReader): string {
  const id = reader.wideLength();
  skipFields(reader);
  return Array.from({ length: 9 }, (_, at) => letters[Number((id >> BigInt(58 - 6 * at)) & 63n)]).join('');
}

/**
 * Skips a module's fields. Each starts with its type: 1 or 2 for an integer, 3 for a float, 4 for a double, or 5 for a
 * string. Type 0 marks the end.
 */
function skipFields(reader: PayloadReader): void {
  for (let kind = reader.length(); kind !== 0; kind = reader.length()) {
    if (kind <= 2) reader.wideLength();
    else if (kind <= 4) reader.take(kind === 3 ? 4 : 8);
    else if (kind === 5) reader.string();
    else throw new PayloadError(`unknown module field type ${kind}`);
  }
}

/**
 * Skips the key metadata of modules (Redis 8.6). It consists of a count, followed by a 4-byte class and a list of
 * fields for each item.
 */
export function skipKeyMetadata(reader: PayloadReader): void {
  reader.many(() => {
    reader.take(4);
    skipFields(reader);
  });
}

/**
 * Skips an array element (Redis 8.8). It consists of an index, a kind and a value. The value is 8 bytes for kinds 1 and
 * 2, and a string otherwise.
 */
export function skipArrayElement(reader: PayloadReader): void {
  reader.wideLength();
  const kind = reader.length();
  if (kind === 1 || kind === 2) reader.take(8);
  else reader.string();
}
