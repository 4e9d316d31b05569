import type { EventEmitter } from 'node:events';
import { AcceleratedClient, type Acceleration, type Connection } from './accelerated-client.js';
import { unknown } from './application-cache.js';
import type { Lane } from './lane.js';
import type { ReplyShape } from './reply-shape.js';

interface Command {
  readonly name: string;
  /** With the key prefix. */
  args: readonly unknown[];
  readonly promise: Promise<unknown>;
  /** Converts buffers to strings if the method returns text, and applies the reply transformers. */
  resolve(reply: unknown): void;
  reject(error: Error): void;
  /** Only the first call has an effect. */
  setTimeout(ms: number): void;
  /** Whether an argument is a buffer. */
  readonly bufferMode?: boolean;
  /** Since version 6, the transformers depend on the protocol. */
  setReplyContext?(context: unknown): void;
}

/** The internals of a `Redis` of ioredis 5 and 6 on which acceleration depends. */
interface Ioredis extends EventEmitter {
  readonly status: string;
  readonly stream?: { readonly writable: boolean };
  readonly condition: unknown;
  /** The commands that wait for their replies, also those that have timed out. */
  readonly commandQueue: { readonly length: number };
  readonly options: {
    readonly stringNumbers?: boolean;
    readonly enableAutoPipelining?: boolean;
    readonly commandTimeout?: number;
    readonly dropBufferSupport?: boolean;
  };
  /** Pipelines and transactions pass their `stream`. */
  sendCommand(command: Command, stream?: unknown, ...rest: unknown[]): unknown;
  call(...args: readonly string[]): Promise<unknown>;
  duplicate(...args: unknown[]): object;
}

export function isIoredis(client: object): client is Ioredis {
  const { sendCommand, call, duplicate, commandQueue, options } = client as Partial<Ioredis>;
  const hasMethods = [sendCommand, call, duplicate].every((one) => typeof one === 'function');
  // Version 4 does not tell the node its version. It is the last one with this option.
  const isOld = options?.dropBufferSupport !== undefined;
  return hasMethods && typeof commandQueue?.length === 'number' && options !== undefined && !isOld;
}

export function accelerateIoredis(client: Ioredis, shared: Acceleration): void {
  if (client.options.enableAutoPipelining)
    return shared.refuse('has enableAutoPipelining, and the node runs all pipelines');
  const { sendCommand, duplicate } = client;
  let isAsking = false;
  const ask = (args: readonly string[]): Promise<unknown> => {
    isAsking = true;
    try {
      return client.call(...args);
    } finally {
      isAsking = false;
    }
  };
  const accelerated = new AcceleratedClient(shared, { name: 'ioredis', newestMajor: 6, ask });
  const { lane } = accelerated;
  let socket = client.stream;
  const isReady = (): boolean => client.status === 'ready' && client.stream === socket && socket?.writable === true;
  const hasStringNumbers = client.options.stringNumbers === true;
  const shapeOf = ({ nestsPairs, mapPrototype }: Connection): ReplyShape => ({
    hasBuffers: true,
    hasSimpleBuffers: true,
    hasStringNumbers,
    nestsPairs,
    mapPrototype,
  });

  client.sendCommand = (command, stream, ...rest) => {
    if (isAsking) return sendCommand.call(client, command);
    if (client.stream !== socket) {
      socket = client.stream;
      accelerated.reset();
    }
    const read = !stream && isReady() ? accelerated.readOf(command.name) : undefined;
    if (!read) {
      accelerated.passes(command.name);
      // A client that is not ready passes the command again when it is.
      if (isReady()) track(command, lane);
      return sendCommand.call(client, command, stream, ...rest);
    }
    // The read may be held, and the application may use its buffer again.
    if (command.bufferMode) command.args = command.args.map((one) => (Buffer.isBuffer(one) ? Buffer.from(one) : one));
    const isHeld = lane.take({
      answer: () => {
        if (!isReady() || client.commandQueue.length > 0) return false;
        const reply = accelerated.answer(read, command.args, 0, shapeOf);
        if (reply === unknown) return false;
        command.setReplyContext?.(client.condition);
        command.resolve(reply);
        return true;
      },
      send: () => {
        accelerated.countSent();
        track(command, lane);
        sendCommand.call(client, command);
      },
    });
    const { commandTimeout } = client.options;
    if (isHeld && typeof commandTimeout === 'number') command.setTimeout(commandTimeout);
    return command.promise;
  };
  client.on('close', () => accelerated.reset());
  client.duplicate = (...args) => {
    const twin = duplicate.apply(client, args);
    shared.accelerate(twin);
    return twin;
  };
}

/** It does not use the promise of the command, because a rejection that the application ignores would then not be reported. */
function track(command: Command, lane: Lane): void {
  const { resolve, reject } = command;
  const end = lane.begin();
  command.resolve = (reply) => {
    resolve.call(command, reply);
    end();
  };
  command.reject = (error) => {
    reject.call(command, error);
    end();
  };
}
