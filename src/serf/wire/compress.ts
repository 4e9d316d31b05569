import { lzwDecode, lzwEncode } from './lzw.ts';
import { MsgpackReader, MsgpackWriter, WireError } from './msgpack.ts';
import { MessageType } from './swim-message.ts';

const lzwAlgorithm = 0;

/** Compresses a message, including its type byte. The result is type `09` followed by the map {Algo, Buf}. */
export function compressMessage(message: Uint8Array): Uint8Array {
  const out = new MsgpackWriter().u8(MessageType.compress).map(2);
  return out.text('Algo').int(lzwAlgorithm).text('Buf').raw(lzwEncode(message)).copy();
}

/**
 * Decompresses a message. In the result, `length` is the number of input bytes consumed. Throws if the input is
 * incomplete, uses an unknown algorithm, or decompresses to more than `maxBytes`.
 */
export function decompressMessage(
  bytes: Uint8Array,
  maxBytes: number,
): { readonly message: Uint8Array; readonly length: number } {
  const reader = new MsgpackReader(bytes, 1);
  let algorithm = lzwAlgorithm;
  let compressed = bytes.subarray(0, 0);
  reader.struct((key) => {
    if (key === 'Algo') algorithm = reader.uint(255);
    else if (key === 'Buf') compressed = reader.raw();
    else return false;
    return true;
  });
  if (algorithm !== lzwAlgorithm) throw new WireError(`Cannot decompress unknown algorithm ${algorithm}`);
  return { message: lzwDecode(compressed, maxBytes), length: reader.offset };
}
