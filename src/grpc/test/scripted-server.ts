import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { HandClock, turn } from '#testing';
import type { CallError } from '../client/call-error.ts';
import { type CallSetup, type ClientMethod, unaryCall } from '../client/call-kinds.ts';
import type { CallLimits } from '../client/client-call.ts';
import { ClientSession, type ClientSessionOptions } from '../client/client-session.ts';
import { requestHeaders } from '../client/request-headers.ts';
import { clientPreface, Flag, FrameType } from '../core/frame.ts';
import { type Frame, frame, framesOf, hello, literal, u32 } from './connection.ts';

/** A method whose messages are bytes. */
export const bytesMethod: ClientMethod<Buffer, Buffer> = {
  requestSerialize: (message) => message,
  responseDeserialize: (bytes) => bytes,
};

export const grpcHead: Buffer = Buffer.concat([Buffer.of(0x88), literal('content-type', 'application/grpc')]);

export function settings(...values: (readonly [setting: number, value: number])[]): Buffer {
  return hello(...values).subarray(clientPreface.length);
}

export function prefixed(message: string | Buffer): Buffer {
  return Buffer.concat([Buffer.of(0), u32(Buffer.byteLength(message)), Buffer.from(message)]);
}

export function head(id: number, block: Buffer = grpcHead, flags = 0): Buffer {
  return frame(FrameType.headers, Flag.endHeaders | flags, id, block);
}

export function trailers(id: number): Buffer {
  return head(id, literal('grpc-status', '0'), Flag.endStream);
}

export function response(id: number, message: string): Buffer {
  return Buffer.concat([head(id), frame(FrameType.data, 0, id, prefixed(message)), trailers(id)]);
}

/** A client session on a socket in memory. The test plays the server, frame by frame. */
export class ScriptedServer {
  readonly clock: HandClock = new HandClock();
  readonly session: ClientSession;
  readonly socket: Duplex;
  /** Whether the socket would keep the process alive. */
  isReferenced = true;
  /** While this is false, the socket takes no more output. */
  isReading = true;
  #written: Buffer[] = [];
  #continue: (() => void) | undefined;

  constructor(options: ClientSessionOptions = {}) {
    this.socket = new Duplex({
      read: () => {},
      write: (chunk: Buffer, _, done) => {
        this.#written.push(chunk);
        if (this.isReading) done();
        else this.#continue = done;
      },
    });
    const socket = Object.assign(this.socket, {
      ref: () => (this.isReferenced = true),
      unref: () => (this.isReferenced = false),
    });
    this.session = new ClientSession(socket as unknown as Socket, { clock: this.clock, ...options });
    this.#written = [];
  }

  setup(limits: CallLimits = {}): CallSetup<Buffer, Buffer> {
    return { session: this.session, method: bytesMethod, headers: requestHeaders('h:1', false)('/s/m'), ...limits };
  }

  /** Starts a unary call. Resolves with its response, or with its status, whether it was processed, and its details. */
  call(limits: CallLimits = {}, request: Buffer = Buffer.from('request')): Promise<string> {
    return unaryCall(this.setup(limits), request).then(
      String,
      ({ code, isUnprocessed, details }: CallError) =>
        `${code} ${isUnprocessed ? 'unprocessed' : 'unknown'}: ${details}`,
    );
  }

  /** Sends bytes, and returns the frames that the client has sent since the last time. */
  async send(...parts: Buffer[]): Promise<Frame[]> {
    for (const part of parts) {
      // Like a socket that uses its buffer again.
      const chunk = Buffer.from(part);
      if (!this.socket.destroyed) this.socket.emit('data', chunk);
      chunk.fill(0xdd);
    }
    await turn();
    return framesOf(this.#written.splice(0));
  }

  resumeReading(): void {
    this.isReading = true;
    this.#continue?.();
  }
}

export async function connected(...values: (readonly [number, number])[]): Promise<ScriptedServer> {
  const server = new ScriptedServer();
  await server.send(settings(...values));
  return server;
}
