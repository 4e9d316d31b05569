// The format of a pub/sub message. Numbers are big-endian.
//
//    0  u8   version
//    1  u8   kind
//    2  8    the sender's instance, which is random for each start
//   10       join, heartbeat  u48 start time, u8 bus protocol, the node's ID in UTF-8
//            direct, shared   u48 the message's position in its lane, u32 its size, u32 this part's offset, the part
//            probe, ack       u48 position in the lane
//            leave            nothing

import type { BusMember } from '../bus/bus.js';
import { maxMessageBytes } from '../net/frame.js';

// Append only: the indexes are part of the wire format.
const kinds = ['join', 'heartbeat', 'leave', 'direct', 'shared', 'probe', 'ack'] as const;
const version = 1;
const headerBytes = 10;
const maxIdBytes = 512;

export interface Part {
  readonly kind: 'direct' | 'shared';
  readonly position: number;
  readonly size: number;
  readonly offset: number;
  readonly bytes: Uint8Array;
}

export type Frame =
  | Part
  | { readonly kind: 'join' | 'heartbeat'; readonly member: BusMember }
  | { readonly kind: 'probe' | 'ack'; readonly position: number }
  | { readonly kind: 'leave' };

/** Encodes a frame. `instance` identifies the sender, as 16 hexadecimal digits. */
export function encodeFrame(instance: string, frame: Frame): Buffer {
  const head = Buffer.allocUnsafe(headerBytes + 14);
  head[0] = version;
  head[1] = kinds.indexOf(frame.kind);
  head.write(instance, 2, 'hex');
  if (frame.kind === 'leave') return head.subarray(0, headerBytes);
  if ('member' in frame) {
    const { id, startedMs = 0, protocol = 0 } = frame.member;
    head.writeUIntBE(startedMs, 10, 6);
    head[16] = protocol;
    return Buffer.concat([head.subarray(0, 17), Buffer.from(id)]);
  }
  head.writeUIntBE(frame.position, 10, 6);
  if (!('bytes' in frame)) return head.subarray(0, 16);
  head.writeUInt32BE(frame.size, 16);
  head.writeUInt32BE(frame.offset, 20);
  return Buffer.concat([head, frame.bytes]);
}

export function senderOf(message: Buffer): string {
  return message.toString('hex', 2, headerBytes);
}

/** Decodes a frame, or returns undefined if the message is invalid. */
export function decodeFrame(message: Buffer): Frame | undefined {
  const kind = kinds[message[1] ?? -1];
  if (message[0] !== version || kind === undefined) return undefined;
  if (kind === 'leave') return message.length === headerBytes ? { kind } : undefined;
  if (message.length < 16) return undefined;
  const number = message.readUIntBE(10, 6);
  if (kind === 'probe' || kind === 'ack') return message.length === 16 ? { kind, position: number } : undefined;
  if (kind === 'join' || kind === 'heartbeat') {
    const id = message.length <= 17 + maxIdBytes ? message.toString('utf8', 17) : '';
    return /^[^/\0]+$/.test(id)
      ? { kind, member: { id, address: '', protocol: message[16]!, startedMs: number } }
      : undefined;
  }
  if (message.length < 24) return undefined;
  const size = message.readUInt32BE(16);
  const offset = message.readUInt32BE(20);
  const bytes = message.subarray(24);
  return size <= maxMessageBytes && offset + bytes.length <= size
    ? { kind, position: number, size, offset, bytes }
    : undefined;
}
