import type { EventEmitter } from 'node:events';
import { AcceleratedClient, type Acceleration, type Connection } from './accelerated-client.ts';
import { needsNode } from './application-cache.ts';
import type { ReplyShape } from './reply-shape.ts';

interface CommandOptions {
  /** Keyed by the RESP type byte. */
  readonly typeMapping?: Readonly<Record<string, unknown>>;
  readonly abortSignal?: AbortSignal;
  /** These three options affect a command's ordering relative to others, so they rule out acceleration. */
  readonly asap?: unknown;
  readonly chainId?: unknown;
  readonly prelude?: unknown;
}

type Batch = readonly { readonly args: readonly unknown[] }[];

/** The internals of a node-redis 5 or 6 client that acceleration relies on. */
interface NodeRedis extends EventEmitter {
  /** The object from which the client and the results of methods such as `withTypeMapping` inherit. */
  readonly _self: NodeRedis;
  readonly _commandOptions?: CommandOptions;
  readonly isOpen: boolean;
  readonly isReady: boolean;
  readonly socketEpoch: number;
  sendCommand(args: readonly unknown[], options?: CommandOptions): Promise<unknown>;
  _executeMulti(commands: Batch, ...rest: unknown[]): Promise<unknown>;
  _executePipeline(commands: Batch, ...rest: unknown[]): Promise<unknown>;
  duplicate(...args: unknown[]): object;
}

/** Maps each method that bypasses `sendCommand` to the equivalent command. */
const bypassingMethods: Readonly<Record<string, string>> = {
  SUBSCRIBE: 'subscribe',
  subscribe: 'subscribe',
  PSUBSCRIBE: 'subscribe',
  pSubscribe: 'subscribe',
  SSUBSCRIBE: 'subscribe',
  sSubscribe: 'subscribe',
  SUNSUBSCRIBE: 'unsubscribe',
  sUnsubscribe: 'unsubscribe',
  UNSUBSCRIBE: 'unsubscribe',
  unsubscribe: 'unsubscribe',
  PUNSUBSCRIBE: 'unsubscribe',
  pUnsubscribe: 'unsubscribe',
  MONITOR: 'monitor',
  monitor: 'monitor',
  reset: 'reset',
  QUIT: 'quit',
  quit: 'quit',
  close: 'quit',
  destroy: 'quit',
};

/** The key of bulk strings in a `typeMapping`. */
const bulkStringType = String('$'.charCodeAt(0));

export function isNodeRedis(client: object): client is NodeRedis {
  const { sendCommand, _executeMulti, _executePipeline, duplicate, socketEpoch, _self } = client as Partial<NodeRedis>;
  const hasMethods = [sendCommand, _executeMulti, _executePipeline, duplicate].every(
    (method) => typeof method === 'function',
  );
  return hasMethods && typeof socketEpoch === 'number' && _self !== undefined;
}

/** Patches a node-redis client to serve reads locally. `base` is the client's `_self`. */
export function accelerateNodeRedis(base: NodeRedis, acceleration: Acceleration): void {
  const { sendCommand, duplicate } = base;
  // The empty mapping overrides the client's own, so that the reply is decoded in the default way.
  const query = (args: readonly string[]): Promise<unknown> => sendCommand.call(base, args, { typeMapping: {} });
  // The number of commands and batches that are awaiting a reply from the node.
  let pendingCount = 0;
  const accelerated = new AcceleratedClient(acceleration, {
    name: 'node-redis',
    newestMajor: 6,
    isIdle: () => pendingCount === 0,
    query,
  });
  const onReply = (reply: unknown): unknown => {
    pendingCount--;
    return reply;
  };
  const onError = (error: unknown): never => {
    pendingCount--;
    // The client has stopped waiting, but the node may still run the command. The next read must not overtake it.
    if (/Timeout|Abort/.test(Object(error).constructor.name)) accelerated.forgetState();
    throw error;
  };
  const track = (reply: Promise<unknown>): Promise<unknown> => {
    pendingCount++;
    return reply.then(onReply, onError);
  };

  base.sendCommand = function (args, options) {
    const name = String(args[0]);
    const format = bulkStringFormat(options, [this._commandOptions, base._commandOptions]);
    const shapeOf = ({ nestsPairs, mapPrototype }: Connection): ReplyShape => ({
      hasBuffers: format === 'buffer',
      hasSimpleBuffers: false,
      hasStringNumbers: false,
      nestsPairs,
      mapPrototype,
    });
    const mayRead = format !== undefined && base.isOpen && base.isReady;
    const reply = mayRead ? accelerated.tryRead(name, args, /* from */ 1, shapeOf) : needsNode;
    if (reply !== needsNode) return new Promise((resolve) => accelerated.replies.add(() => resolve(reply)));
    accelerated.beforeSend(name);
    return track(sendCommand.call(this, args, options));
  };
  for (const method of ['_executeMulti', '_executePipeline'] as const) {
    const run = base[method];
    base[method] = function (commands, ...rest) {
      for (const { args } of commands) accelerated.beforeSend(String(args[0]));
      return track(run.call(this, commands, ...rest));
    };
  }
  const methods = base as unknown as Record<string, (...args: unknown[]) => unknown>;
  for (const [method, name] of Object.entries(bypassingMethods)) {
    const run = methods[method];
    if (!run) continue;
    methods[method] = function (...args) {
      accelerated.beforeSend(name);
      return run.apply(this, args);
    };
  }
  // A reconnect ends any transaction, and `reset` records that. Commands that were queued while disconnected may
  // include an open MULTI, however, so in that case forget only the rest of the connection's state.
  base.on('ready', () => (pendingCount === 0 ? accelerated.reset() : accelerated.forgetState()));
  base.duplicate = function (...args) {
    const copy = duplicate.apply(this, args);
    acceleration.accelerate(copy);
    return copy;
  };
}

/** How a command with these options decodes bulk strings. Undefined if they rule out acceleration. */
function bulkStringFormat(
  commandOptions: CommandOptions | undefined,
  defaults: readonly (CommandOptions | undefined)[],
): 'buffer' | 'string' | undefined {
  if (preventsAcceleration(commandOptions) || defaults.some(preventsAcceleration)) return undefined;
  const mapping = commandOptions?.typeMapping;
  // Do not accelerate if there is a default mapping, because node-redis versions differ in which defaults they apply.
  if (!mapping) return defaults.some((options) => options?.typeMapping) ? undefined : 'string';
  const types = Object.keys(mapping);
  if (types.length === 0) return 'string';
  return types.length === 1 && mapping[bulkStringType] === Buffer ? 'buffer' : undefined;
}

function preventsAcceleration(options: CommandOptions | undefined): boolean {
  return Boolean(options && (options.abortSignal?.aborted || options.asap || options.chainId || options.prelude));
}
