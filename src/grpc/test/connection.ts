import assert from 'node:assert/strict';
import { Connection } from '../core/connection.ts';
import type { ConnectionEvents, ConnectionLimits } from '../core/connection-events.ts';
import { clientPreface, FrameType } from '../core/frame.ts';
import type { HeaderList } from '../core/header-decoder.ts';
import type { Stream } from '../core/stream.ts';

export interface Frame {
  readonly type: number;
  readonly flags: number;
  readonly stream: number;
  readonly payload: Buffer;
}

/** Encodes a frame. */
export function frame(type: number, flags: number, stream: number, payload: Uint8Array = Buffer.alloc(0)): Buffer {
  const head = Buffer.alloc(9);
  head.writeUIntBE(payload.length, 0, 3);
  head[3] = type;
  head[4] = flags;
  head.writeUInt32BE(stream, 5);
  return Buffer.concat([head, payload]);
}

/** The client preface, followed by a SETTINGS frame. */
export function hello(...settings: (readonly [setting: number, value: number])[]): Buffer {
  const payload = Buffer.alloc(settings.length * 6);
  for (const [i, [setting, value]] of settings.entries()) {
    payload.writeUInt16BE(setting, i * 6);
    payload.writeUInt32BE(value, i * 6 + 2);
  }
  return Buffer.concat([clientPreface, frame(FrameType.settings, 0, 0, payload)]);
}

/** A POST of `/x` with the content type of gRPC. All headers are literals. */
export const postHeaders: Buffer = Buffer.concat([
  Buffer.from([0x83, 0x86]),
  literal(':path', '/x'),
  literal('content-type', 'application/grpc'),
]);

export function literal(name: string, value: string): Buffer {
  return Buffer.concat([
    Buffer.from([0, name.length]),
    Buffer.from(name),
    Buffer.from([value.length]),
    Buffer.from(value),
  ]);
}

export function u32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

/** The complete frames in the output of a server. */
export function framesOf(parts: readonly Uint8Array[]): Frame[] {
  const all = Buffer.concat(parts);
  const frames: Frame[] = [];
  for (let at = 0; at + 9 <= all.length;) {
    const length = all.readUIntBE(at, 3);
    if (at + 9 + length > all.length) break;
    const payload = all.subarray(at + 9, at + 9 + length);
    frames.push({ type: all[at + 3]!, flags: all[at + 4]!, stream: all.readUInt32BE(at + 5), payload });
    at += 9 + length;
  }
  return frames;
}

export class Recorder implements ConnectionEvents<undefined> {
  readonly faults: string[] = [];
  readonly requests: { readonly stream: Stream<undefined>; readonly headers: HeaderList; readonly isEnd: boolean }[] =
    [];
  readonly bodies: Map<number, Buffer[]> = new Map();
  readonly ended: number[] = [];
  readonly resets: [id: number, code: number][] = [];
  readonly drainedStreams: number[] = [];
  outputs: number = 0;

  headers(stream: Stream<undefined>, list: HeaderList, isEnd: boolean): void {
    this.requests.push({ stream, headers: list, isEnd });
  }

  data(stream: Stream<undefined>, chunk: Uint8Array, start: number, end: number, isEnd: boolean): void {
    const bytes = chunk.subarray(start, end);
    this.bodies.set(stream.id, [...(this.bodies.get(stream.id) ?? []), Buffer.from(bytes)]);
    if (isEnd) this.ended.push(stream.id);
  }

  reset(stream: Stream<undefined>, code: number): void {
    this.resets.push([stream.id, code]);
  }

  drained(stream: Stream<undefined>): void {
    this.drainedStreams.push(stream.id);
  }

  output(): void {
    this.outputs++;
  }

  malformed(fault: string): void {
    this.faults.push(fault);
  }
}

export function start(
  limits: Partial<ConnectionLimits> = {},
  ...client: (readonly [number, number])[]
): {
  events: Recorder;
  connection: Connection<undefined>;
} {
  const events = new Recorder();
  const connection = new Connection<undefined>(events, limits);
  connection.receive(hello(...client));
  connection.takeOutput();
  return { events, connection };
}

/** The error code of the GOAWAY that closed the connection. Undefined if it is open. */
export function verdict(connection: Connection<undefined>): number | undefined {
  const last = framesOf(connection.takeOutput()).find(({ type }) => type === FrameType.goAway);
  assert.equal(last !== undefined, connection.isClosed);
  return last?.payload.readUInt32BE(4);
}
