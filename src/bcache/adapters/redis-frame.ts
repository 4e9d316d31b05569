// The format of a pub/sub message. Numbers are big-endian. A lane is the send queue of one channel (`redis-lane.ts`),
// and a position is a byte offset in its output.
//
//    0  u8   version
//    1  u8   kind
//    2  8    the sender's instance, which is random for each start
//   10       join, heartbeat  u48 start time, u8 bus protocol, the node's ID in UTF-8
//            hello, welcome   u48 start time, u8 bus protocol, u32 the Redis database, the node's ID in UTF-8
//            direct, shared   u48 the message's position in its lane, u32 its size, u32 this part's offset, the part
//            probe, ack       u48 position in the lane
//            leave            nothing

import type { BusMember } from '../bus/bus.ts';
import { maxMessageBytes } from '../net/frame.ts';

// Append only: the indexes are part of the wire format.
const kinds = ['join', 'heartbeat', 'leave', 'direct', 'shared', 'probe', 'ack', 'hello', 'welcome'] as const;
const version = 1;
const headerBytes = 10;
const maxIdBytes = 512;
const instanceOffset = 2;
const u48Bytes = 6;
/** The size of a probe or ack. Only a leave frame is shorter. */
const probeBytes = 16;
// Offsets in a join or heartbeat frame.
const protocolOffset = 16;
const idOffset = 17;
// Offsets in a hello or welcome frame.
const databaseOffset = 17;
const introducedIdOffset = 21;
// Offsets in a direct or shared frame.
const sizeFieldOffset = 16;
const offsetFieldOffset = 20;
const partDataOffset = 24;

/** A piece of a message to one peer (`direct`) or to all peers (`shared`). */
export interface Part {
  readonly kind: 'direct' | 'shared';
  readonly position: number;
  readonly size: number;
  readonly offset: number;
  readonly bytes: Uint8Array;
}

/** Tells one other node which database the sender uses. `hello` asks for a `welcome` in return. */
export interface Introduction {
  readonly kind: 'hello' | 'welcome';
  readonly member: BusMember;
  readonly database: number;
}

export type Frame =
  | Part
  | Introduction
  | { readonly kind: 'join' | 'heartbeat'; readonly member: BusMember }
  | { readonly kind: 'probe' | 'ack'; readonly position: number }
  | { readonly kind: 'leave' };

/** Encodes a frame. `instance` identifies the sender, as 16 hexadecimal digits. */
export function encodeFrame(instance: string, frame: Frame): Buffer {
  const head = Buffer.allocUnsafe(partDataOffset);
  head[0] = version;
  head[1] = kinds.indexOf(frame.kind);
  head.write(instance, instanceOffset, 'hex');
  if (frame.kind === 'leave') return head.subarray(0, headerBytes);
  if ('member' in frame) {
    const { id, startedMs = 0, protocol = 0 } = frame.member;
    head.writeUIntBE(startedMs, headerBytes, u48Bytes);
    head[protocolOffset] = protocol;
    if ('database' in frame) head.writeUInt32BE(frame.database, databaseOffset);
    return Buffer.concat([head.subarray(0, 'database' in frame ? introducedIdOffset : idOffset), Buffer.from(id)]);
  }
  head.writeUIntBE(frame.position, headerBytes, u48Bytes);
  if (!('bytes' in frame)) return head.subarray(0, probeBytes);
  head.writeUInt32BE(frame.size, sizeFieldOffset);
  head.writeUInt32BE(frame.offset, offsetFieldOffset);
  return Buffer.concat([head, frame.bytes]);
}

export function senderOf(message: Buffer): string {
  return message.toString('hex', instanceOffset, headerBytes);
}

/** Decodes a frame, or returns undefined if the message is invalid. */
export function decodeFrame(message: Buffer): Frame | undefined {
  const kind = kinds[message[1] ?? -1];
  if (message[0] !== version || kind === undefined) return undefined;
  if (kind === 'leave') return message.length === headerBytes ? { kind } : undefined;
  if (message.length < probeBytes) return undefined;
  const position = message.readUIntBE(headerBytes, u48Bytes);
  if (kind === 'probe' || kind === 'ack') return message.length === probeBytes ? { kind, position } : undefined;
  if (kind === 'join' || kind === 'heartbeat') {
    const member = decodeMember(message, idOffset);
    return member && { kind, member };
  }
  if (kind === 'hello' || kind === 'welcome') {
    const member = decodeMember(message, introducedIdOffset);
    return member && { kind, member, database: message.readUInt32BE(databaseOffset) };
  }
  if (message.length < partDataOffset) return undefined;
  const size = message.readUInt32BE(sizeFieldOffset);
  const offset = message.readUInt32BE(offsetFieldOffset);
  const bytes = message.subarray(partDataOffset);
  return size <= maxMessageBytes && offset + bytes.length <= size ? { kind, position, size, offset, bytes } : undefined;
}

function decodeMember(message: Buffer, idStart: number): BusMember | undefined {
  const id = message.length <= idStart + maxIdBytes ? message.toString('utf8', idStart) : '';
  // A node ID must not be empty, or contain a slash or NUL.
  if (!/^[^/\0]+$/.test(id)) return undefined;
  return { id, address: '', protocol: message[protocolOffset]!, startedMs: message.readUIntBE(headerBytes, u48Bytes) };
}
