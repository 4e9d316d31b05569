import { formatDouble, withoutStack } from '#base';
import { RespDouble, RespItems, RespMap, RespPairs, type RespReply, RespSet, RespSimple } from '#protocol/commands';

/** Describes how a client library decodes replies. */
export interface ReplyShape {
  /** Whether bulk strings are decoded as buffers. */
  readonly hasBuffers: boolean;
  /** Whether simple strings, such as `OK`, are decoded as buffers. */
  readonly hasSimpleBuffers: boolean;
  /** Whether integers become strings. */
  readonly hasStringNumbers: boolean;
  /** Whether pairs are nested arrays, as in RESP3, rather than flattened. */
  readonly nestsPairs: boolean;
  /** The prototype of decoded maps. If undefined, maps are flat arrays and doubles are strings instead of numbers. */
  readonly mapPrototype: object | null | undefined;
}

/** Converts a reply to what the client's decoder would return. Throws if that cannot be predicted exactly. */
export function toClientReply(reply: RespReply, shape: ReplyShape): unknown {
  if (reply instanceof Uint8Array)
    return toBufferOrString(Buffer.from(reply.buffer, reply.byteOffset, reply.length), shape.hasBuffers);
  if (reply === undefined) return null;
  if (typeof reply === 'number') return shape.hasStringNumbers ? String(reply) : reply;
  if (Array.isArray(reply)) return reply.map((item) => toClientReply(item, shape));
  if (reply instanceof RespItems) return toClientReply(reply.expand(), shape);
  if (reply instanceof RespSet) return toClientReply(reply.items, shape);
  if (reply instanceof RespPairs) return toClientReply(shape.nestsPairs ? reply.pairs : reply.pairs.flat(), shape);
  if (reply instanceof RespMap && !reply.isNested) return toClientMap(reply, shape);
  if (reply instanceof RespSimple) return toBufferOrString(Buffer.from(reply.text), shape.hasSimpleBuffers);
  if (typeof reply === 'string') return toBufferOrString(Buffer.from(reply), shape.hasBuffers);
  if (reply instanceof RespDouble) return toClientDouble(reply, shape);
  throw undecodableError;
}

function toClientDouble(reply: RespDouble, shape: ReplyShape): unknown {
  // Only RESP3 nests pairs. It also has a type for doubles, whereas RESP2 sends them as bulk strings.
  const isResp3 = shape.nestsPairs;
  if (isResp3 && shape.hasStringNumbers) return reply.text ?? formatDouble(reply.value);
  if (shape.mapPrototype === undefined) return toClientReply(reply.text ?? formatDouble(reply.value), shape);
  // Accept only integers. Clients parse fractions digit by digit, which can yield a slightly different number.
  if (Number.isSafeInteger(reply.value)) return reply.value;
  throw undecodableError;
}

/** Created only once, because callers catch it and send the command to the node instead. */
const undecodableError = withoutStack(new Error('this reply must be decoded by the client'));

function toBufferOrString(bytes: Buffer, isBuffer: boolean): Buffer | string {
  return isBuffer ? bytes : bytes.toString();
}

function toClientMap({ pairs }: RespMap, shape: ReplyShape): unknown {
  if (shape.mapPrototype === undefined) return toClientReply(pairs.flat(), shape);
  const object: Record<string, unknown> = Object.create(shape.mapPrototype);
  for (const [field, value] of pairs) {
    const name = String(toClientReply(field, shape));
    // Assigning this field could set the object's prototype, so leave it to the client.
    if (name === '__proto__') throw undecodableError;
    object[name] = toClientReply(value, shape);
  }
  return object;
}
