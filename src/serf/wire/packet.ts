import { crc32 } from 'node:zlib';
import { ByteWriter, equalBytes } from '#base';
import type { SwimMessage } from '../core/message.ts';
import { decodeMessage } from './codec.ts';
import { compressMessage, decompressMessage } from './compress.ts';
import type { Keyring } from './keyring.ts';
import { MismatchError, WireError } from './msgpack.ts';
import { MessageType } from './swim-message.ts';

/*
 * The layers of a datagram, from the outside in. Each layer is optional:
 *
 *     f4 │ len:u8 │ label       newer versions of memberlist, if configured; it is the AAD of the encryption
 *     ver │ nonce │ … │ tag     in a pool with a keyring
 *     0c │ crc32:u32            of everything that follows; only allowed here
 *     09 │ {Algo, Buf}          the following layers, compressed with LZW
 *     07 │ n:u8 │ n × len:u16 │ n messages
 *     a message
 */
export interface PacketOptions {
  readonly keyring: Keyring | undefined;
  /** Empty if no label is configured. */
  readonly label: Uint8Array;
}

/** Maximum size of the decompressed data of a datagram. */
const maxDecompressedBytes = 1 << 20;
/** Smaller packets rarely become shorter when compressed. Most packets are pings and acks. */
const minCompressBytes = 128;
/** Maximum nesting depth of compound and compressed messages. */
const maxDepth = 8;
/** More parts cause an error in Serf 0.9.4. */
const maxParts = 127;
/** The type byte and the CRC-32. */
const checksumBytes = 5;
const typicalMtuBytes = 1500;
const noBytes: Uint8Array = new Uint8Array(0);

/** The messages decoded from a datagram, and an error for each part that could not be decoded. */
export interface DecodedPacket {
  readonly messages: readonly SwimMessage[];
  readonly faults: readonly WireError[];
}

/** Encodes up to 127 messages as one datagram. Each starts with its type byte. */
export function encodePacket(
  messages: readonly Uint8Array[],
  options: PacketOptions & { readonly checksum: boolean; readonly compress: boolean },
): Uint8Array {
  let packet = messages.length === 1 ? messages[0]! : encodeCompound(messages);
  if (options.compress && packet.length >= minCompressBytes) {
    const compressed = compressMessage(packet);
    if (compressed.length < packet.length) packet = compressed;
  }
  if (options.checksum) {
    packet = new ByteWriter(packet.length + checksumBytes).u8(MessageType.crc).u32(crc32(packet)).raw(packet).finish();
  }
  const { keyring, label } = options;
  if (keyring !== undefined) packet = keyring.encrypt(packet, label);
  if (label.length > 0) packet = Buffer.concat([encodeLabel(label), packet]);
  return packet;
}

/**
 * Decodes the messages in a datagram and collects the errors of invalid parts. Throws a `WireError` if the label,
 * encryption or checksum is wrong.
 */
export function decodePacket(datagram: Uint8Array, options: PacketOptions): DecodedPacket {
  const { keyring, label } = options;
  let packet = stripLabel(datagram, label);
  if (keyring !== undefined) packet = keyring.decrypt(packet, label);
  if (packet.length >= checksumBytes && packet[0] === MessageType.crc) {
    const expectedCrc = new DataView(packet.buffer, packet.byteOffset).getUint32(1);
    packet = packet.subarray(checksumBytes);
    const actualCrc = crc32(packet);
    if (expectedCrc !== actualCrc) throw new WireError(`checksum mismatch: expected ${expectedCrc}, got ${actualCrc}`);
  }
  const state: UnpackState = { messages: [], faults: [], remainingBytes: maxDecompressedBytes };
  unpack(packet, /* depth */ 0, state);
  return state;
}

export function encodeLabel(label: Uint8Array): Uint8Array {
  return label.length === 0 ? noBytes : Uint8Array.of(MessageType.label, label.length, ...label);
}

/** Removes the label. Throws if it is missing, wrong or unexpected. */
export function stripLabel(bytes: Uint8Array, label: Uint8Array): Uint8Array {
  if (label.length === 0) {
    if (bytes[0] === MessageType.label) throw new MismatchError('label', 'unexpected label: none is configured');
    return bytes;
  }
  const length = bytes[1] ?? 0;
  if (bytes[0] !== MessageType.label || !equalBytes(bytes.subarray(2, 2 + length), label))
    throw new MismatchError('label', 'the label is missing or differs from the configured one');
  return bytes.subarray(2 + length);
}

interface UnpackState {
  readonly messages: SwimMessage[];
  readonly faults: WireError[];
  /** How many more bytes this datagram may decompress to. */
  remainingBytes: number;
}

/** Unwraps compound and compressed layers, and adds the messages and any decoding errors to `into`. */
function unpack(bytes: Uint8Array, depth: number, into: UnpackState): void {
  try {
    if (depth > maxDepth) throw new WireError(`messages are nested more than ${maxDepth} levels deep`);
    if (bytes[0] === MessageType.compound) unpackCompound(bytes, depth, into);
    else if (bytes[0] === MessageType.compress) {
      const { message } = decompressMessage(bytes, into.remainingBytes);
      into.remainingBytes -= message.length;
      unpack(message, depth + 1, into);
    } else into.messages.push(decodeMessage(bytes));
  } catch (error) {
    if (!(error instanceof WireError)) throw error;
    into.faults.push(error);
  }
}

/** Unpacks a compound message. If it is truncated, the complete parts are still used. */
function unpackCompound(bytes: Uint8Array, depth: number, into: UnpackState): void {
  // The header has the type byte, the number of parts, and a two-byte length for each part.
  const partCount = bytes[1];
  if (partCount === undefined || bytes.length < 2 + 2 * partCount)
    throw new WireError(`compound message header is truncated: ${partCount ?? 'no'} parts in ${bytes.length} bytes`);
  let at = 2 + 2 * partCount;
  for (let i = 0; i < partCount; i++) {
    const lengthOffset = 2 + 2 * i;
    const length = (bytes[lengthOffset]! << 8) | bytes[lengthOffset + 1]!;
    if (at + length > bytes.length)
      throw new WireError(`compound message is truncated: ${partCount - i} of ${partCount} parts are missing`);
    unpack(bytes.subarray(at, at + length), depth + 1, into);
    at += length;
  }
}

function encodeCompound(messages: readonly Uint8Array[]): Uint8Array {
  if (messages.length === 0 || messages.length > maxParts)
    throw new WireError(`compound message must have 1 to ${maxParts} parts, got ${messages.length}`);
  const out = new ByteWriter(typicalMtuBytes).u8(MessageType.compound).u8(messages.length);
  for (const message of messages) out.u16(message.length);
  for (const message of messages) out.raw(message);
  return out.finish();
}
