/* Writes the few ASN.1 types that an X.509 certificate needs, in DER (ITU-T X.690). Nothing here parses input. */

/** Encodes one element as `tag | length | content`. The content must be shorter than 64 KiB. */
export function element(tag: number, ...parts: readonly Uint8Array[]): Buffer {
  const content = Buffer.concat(parts);
  const { length } = content;
  if (length > 0xffff) throw new RangeError(`the DER element is ${length} bytes; the limit is 65535`);
  const longForm = length > 0xff ? [0x82, length >> 8, length & 0xff] : [0x81, length];
  return Buffer.concat([Buffer.of(tag, ...(length < 0x80 ? [length] : longForm)), content]);
}

export const booleanTrue: Buffer = element(0x01, Buffer.of(0xff));

/** Encodes a big-endian number without leading zeros. Its first byte must be below 128, or it would be negative. */
export const integer = (...bytes: readonly number[]): Buffer => element(0x02, Buffer.from(bytes));

export const bitString = (bytes: Uint8Array, unusedBits = 0): Buffer => element(0x03, Buffer.of(unusedBits), bytes);

export const octetString = (bytes: Uint8Array): Buffer => element(0x04, bytes);

export const utf8String = (text: string): Buffer => element(0x0c, Buffer.from(text));

export const utcTime = (text: string): Buffer => element(0x17, Buffer.from(text));

export const generalizedTime = (text: string): Buffer => element(0x18, Buffer.from(text));

export const sequence = (...items: readonly Uint8Array[]): Buffer => element(0x30, ...items);

export const set = (item: Uint8Array): Buffer => element(0x31, item);

/** The context-specific tag `[number]` on a primitive value. */
export const primitive = (number: number, bytes: Uint8Array): Buffer => element(0x80 + number, bytes);

/** The context-specific tag `[number]` around other elements. */
export const constructed = (number: number, ...items: readonly Uint8Array[]): Buffer =>
  element(0xa0 + number, ...items);

/** Encodes an object identifier given in dotted form, such as `2.5.4.3`. */
export function objectId(dotted: string): Buffer {
  const [first = 0, second = 0, ...others] = dotted.split('.').map(Number);
  const bytes = [40 * first + second, ...others].flatMap((arc) => {
    const digits = [arc & 0x7f];
    for (let rest = arc >> 7; rest > 0; rest >>= 7) digits.unshift(0x80 | (rest & 0x7f));
    return digits;
  });
  return element(0x06, Buffer.from(bytes));
}
