import type { EventEmitter } from 'node:events';
import { AcceleratedClient, type Acceleration, type Connection } from './accelerated-client.ts';
import { needsNode } from './application-cache.ts';
import type { ReplyShape } from './reply-shape.ts';

interface Command {
  readonly name: string;
  /** The arguments. Keys already include the client's `keyPrefix`. */
  readonly args: readonly unknown[];
  readonly promise: Promise<unknown>;
  /** Converts buffers to strings if the method returns text, and applies the reply transformers. */
  resolve(reply: unknown): void;
  /** Since version 6, the transformers depend on the protocol. */
  setReplyContext?(context: unknown): void;
}

/** The internals of the ioredis 5 and 6 `Redis` class that acceleration relies on. */
interface Ioredis extends EventEmitter {
  readonly status: string;
  readonly stream?: { readonly writable: boolean };
  /** The connection's mode, which `setReplyContext` expects. */
  readonly condition: unknown;
  /** The commands awaiting replies, including those that have timed out. */
  readonly commandQueue: { readonly length: number };
  readonly options: {
    readonly stringNumbers?: boolean;
    readonly enableAutoPipelining?: boolean;
    readonly dropBufferSupport?: boolean;
  };
  /** Pipelines and transactions pass their `stream`. */
  sendCommand(command: Command, stream?: unknown, ...rest: unknown[]): unknown;
  call(...args: readonly string[]): Promise<unknown>;
  duplicate(...args: unknown[]): object;
}

export function isIoredis(client: object): client is Ioredis {
  const { sendCommand, call, duplicate, commandQueue, options } = client as Partial<Ioredis>;
  const hasMethods = [sendCommand, call, duplicate].every((method) => typeof method === 'function');
  // Detect version 4 by this option, which later versions removed. It does not report its version to the node.
  const isVersion4 = options?.dropBufferSupport !== undefined;
  return hasMethods && typeof commandQueue?.length === 'number' && options !== undefined && !isVersion4;
}

/** Patches an ioredis client, and its future duplicates, to serve reads locally. */
export function accelerateIoredis(client: Ioredis, acceleration: Acceleration): void {
  if (client.options.enableAutoPipelining)
    return acceleration.warnUnsupported('uses enableAutoPipelining, and pipelines always go to the node');
  const { sendCommand, duplicate } = client;
  // Set while we send our own connection state query, which must bypass the patched `sendCommand`.
  let isQuerying = false;
  const query = (args: readonly string[]): Promise<unknown> => {
    isQuerying = true;
    try {
      return client.call(...args);
    } finally {
      isQuerying = false;
    }
  };
  const isIdle = (): boolean => client.commandQueue.length === 0;
  const accelerated = new AcceleratedClient(acceleration, { name: 'ioredis', newestMajor: 6, isIdle, query });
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
    if (isQuerying) return sendCommand.call(client, command);
    // A new socket means that the client has reconnected.
    if (client.stream !== socket) {
      socket = client.stream;
      accelerated.reset();
    }
    const mayReadLocally = !stream && isReady();
    const reply = mayReadLocally ? accelerated.tryRead(command.name, command.args, /* from */ 0, shapeOf) : needsNode;
    if (reply === needsNode) {
      accelerated.beforeSend(command.name);
      return sendCommand.call(client, command, stream, ...rest);
    }
    command.setReplyContext?.(client.condition);
    accelerated.replies.add(() => command.resolve(reply));
    return command.promise;
  };
  client.on('close', () => accelerated.reset());
  client.duplicate = (...args) => {
    const copy = duplicate.apply(client, args);
    acceleration.accelerate(copy);
    return copy;
  };
}
