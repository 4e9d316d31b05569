import { unreachable } from '#base';
import type { Claim, Endpoint, NodeRow, NodeState, SwimMessage } from '../core/message.ts';
import { MsgpackReader, type MsgpackWriter, WireError } from './msgpack.ts';

// Append only: these numbers are part of the wire protocol.
export const MessageType = {
  ping: 0,
  indirectPing: 1,
  ack: 2,
  suspect: 3,
  alive: 4,
  dead: 5,
  pushPull: 6,
  compound: 7,
  user: 8,
  compress: 9,
  encrypt: 10,
  nack: 11,
  crc: 12,
  error: 13,
  label: 244,
} as const;

const maxUint16 = 0xffff;
const maxUint32 = 0xffff_ffff;
/** The highest value of `NodeState`. */
const maxNodeState = 3;
const noBytes: Uint8Array = new Uint8Array(0);
/** Maximum length of a decoded member name, in characters. The host name of an agent is shorter than 256 bytes. */
export const maxReceivedNameLength = 1024;

type MembershipMessage = Exclude<SwimMessage, { type: 'user' }>;

/** Writes the type byte and the map, with sorted keys as in Go. */
export function encodeSwim(out: MsgpackWriter, message: MembershipMessage): void {
  switch (message.type) {
    case 'ping': {
      const { source, sourceNode } = message;
      out.u8(MessageType.ping).map(2 + countSourceFields(source, sourceNode));
      out.text('Node').text(message.node).text('SeqNo').int(message.seqNo);
      encodeSource(out, source, sourceNode);
      break;
    }
    case 'indirect-ping': {
      const { source, sourceNode, target } = message;
      out.u8(MessageType.indirectPing).map(5 + countSourceFields(source, sourceNode));
      out.text('Nack').bool(message.nack).text('Node').text(message.node);
      out.text('Port').int(target.port).text('SeqNo').int(message.seqNo);
      encodeSource(out, source, sourceNode);
      out.text('Target').bytes(target.addr);
      break;
    }
    case 'ack':
      out.u8(MessageType.ack).map(2).text('Payload').nil().text('SeqNo').int(message.seqNo);
      break;
    case 'nack':
      out.u8(MessageType.nack).map(1).text('SeqNo').int(message.seqNo);
      break;
    case 'suspect':
    case 'dead':
      out.u8(message.type === 'suspect' ? MessageType.suspect : MessageType.dead).map(3);
      out.text('From').text(message.from);
      out.text('Incarnation').int(message.incarnation).text('Node').text(message.node);
      break;
    case 'alive':
      out.u8(MessageType.alive).map(6);
      out.text('Addr').bytes(message.addr).text('Incarnation').int(message.incarnation);
      out.text('Meta').bytes(message.meta).text('Node').text(message.node);
      out.text('Port').int(message.port).text('Vsn').bytes(message.vsn);
      break;
    default:
      unreachable(message);
  }
}

/** Decodes a message, starting at its type byte. Throws a `WireError` if it is invalid. */
export function decodeSwim(bytes: Uint8Array): MembershipMessage {
  const reader = new MsgpackReader(bytes, 1);
  const type = bytes[0];
  switch (type) {
    case MessageType.ping:
      return decodePing(reader);
    case MessageType.indirectPing:
      return decodeIndirectPing(reader);
    case MessageType.ack:
      return decodeAck(reader);
    case MessageType.nack: {
      let seqNo = 0;
      reader.struct((key) => {
        if (key !== 'SeqNo') return false;
        seqNo = reader.uint(maxUint32);
        return true;
      });
      return { type: 'nack', seqNo };
    }
    case MessageType.suspect:
    case MessageType.dead:
      return decodeAccusation(reader, type === MessageType.suspect ? 'suspect' : 'dead');
    case MessageType.alive: {
      const { state: _state, name: node, ...row } = decodeRow(reader);
      return { type: 'alive', node, ...row };
    }
    default:
      throw new WireError(type === undefined ? 'message has no type' : `unknown message type ${type}`);
  }
}

/** Reads a push/pull row or an alive message. The member's name is under `Name` in a row and `Node` in a message. */
export function decodeRow(reader: MsgpackReader): NodeRow {
  let name = '';
  let addr = noBytes;
  let meta = noBytes;
  let vsn = noBytes;
  let port = 0;
  let incarnation = 0;
  let state = 0;
  reader.struct((key) => {
    if (key === 'Node' || key === 'Name') name = reader.text();
    else if (key === 'Addr') addr = new Uint8Array(reader.raw());
    else if (key === 'Meta') meta = new Uint8Array(reader.raw());
    else if (key === 'Vsn') vsn = new Uint8Array(reader.raw());
    else if (key === 'Port') port = reader.uint(maxUint16);
    else if (key === 'Incarnation') incarnation = reader.uint(maxUint32);
    else if (key === 'State') state = reader.uint(maxNodeState);
    else return false;
    return true;
  });
  checkName(name);
  if (addr.length !== 4 && addr.length !== 16)
    throw new WireError(`the address of member ${name} must be 4 or 16 bytes, got ${addr.length}`);
  return { name, addr, port, incarnation, meta, state: state as NodeState, vsn };
}

export function encodeRow(out: MsgpackWriter, row: NodeRow): void {
  out.map(7).text('Addr').bytes(row.addr).text('Incarnation').int(row.incarnation);
  out.text('Meta').bytes(row.meta).text('Name').text(row.name);
  out.text('Port').int(row.port).text('State').int(row.state).text('Vsn').bytes(row.vsn);
}

function decodePing(reader: MsgpackReader): MembershipMessage {
  let node = '';
  let seqNo = 0;
  const source = new SourceReader(reader);
  reader.struct((key) => {
    if (key === 'Node') node = reader.text();
    else if (key === 'SeqNo') seqNo = reader.uint(maxUint32);
    else return source.readField(key);
    return true;
  });
  return { type: 'ping', seqNo, node, ...source.fields() };
}

function decodeIndirectPing(reader: MsgpackReader): MembershipMessage {
  let node = '';
  let seqNo = 0;
  let nack = false;
  let port = 0;
  let addr = noBytes;
  const source = new SourceReader(reader);
  reader.struct((key) => {
    if (key === 'Node') node = reader.text();
    else if (key === 'SeqNo') seqNo = reader.uint(maxUint32);
    else if (key === 'Nack') nack = reader.bool();
    else if (key === 'Port') port = reader.uint(maxUint16);
    else if (key === 'Target') addr = new Uint8Array(reader.raw());
    else return source.readField(key);
    return true;
  });
  if (addr.length !== 4 && addr.length !== 16)
    throw new WireError(`the target address of an indirect ping must be 4 or 16 bytes, got ${addr.length}`);
  return { type: 'indirect-ping', seqNo, node, nack, target: { addr, port }, ...source.fields() };
}

/** Ignores the payload, in which Serf's agent sends its network coordinate. */
function decodeAck(reader: MsgpackReader): MembershipMessage {
  let seqNo = 0;
  reader.struct((key) => {
    if (key !== 'SeqNo') return false;
    seqNo = reader.uint(maxUint32);
    return true;
  });
  return { type: 'ack', seqNo };
}

function decodeAccusation(reader: MsgpackReader, type: 'suspect' | 'dead'): Claim {
  let node = '';
  let from = '';
  let incarnation = 0;
  reader.struct((key) => {
    if (key === 'Node') node = reader.text();
    else if (key === 'From') from = reader.text();
    else if (key === 'Incarnation') incarnation = reader.uint(maxUint32);
    else return false;
    return true;
  });
  checkName(node);
  return { type, incarnation, node, from };
}

function checkName(name: string): void {
  if (name === '' || name.length > maxReceivedNameLength)
    throw new WireError(`member name must be 1 to ${maxReceivedNameLength} characters, got ${name.length}`);
}

/** Reads the optional `SourceAddr`, `SourceNode` and `SourcePort` fields. The address is used only if it has a port. */
class SourceReader {
  readonly #reader: MsgpackReader;
  #addr = noBytes;
  #port = 0;
  #node = '';

  constructor(reader: MsgpackReader) {
    this.#reader = reader;
  }

  readField(key: string): boolean {
    if (key === 'SourceAddr') this.#addr = new Uint8Array(this.#reader.raw());
    else if (key === 'SourcePort') this.#port = this.#reader.uint(maxUint16);
    else if (key === 'SourceNode') this.#node = this.#reader.text();
    else return false;
    return true;
  }

  fields(): { source?: Endpoint; sourceNode?: string } {
    const hasSource = (this.#addr.length === 4 || this.#addr.length === 16) && this.#port > 0;
    return {
      ...(hasSource ? { source: { addr: this.#addr, port: this.#port } } : {}),
      ...(this.#node !== '' ? { sourceNode: this.#node } : {}),
    };
  }
}

/** The number of map entries that `encodeSource` writes. */
function countSourceFields(source: Endpoint | undefined, sourceNode: string | undefined): number {
  return (source === undefined ? 0 : 2) + (sourceNode === undefined ? 0 : 1);
}

function encodeSource(out: MsgpackWriter, source: Endpoint | undefined, sourceNode: string | undefined): void {
  if (source !== undefined) out.text('SourceAddr').bytes(source.addr);
  if (sourceNode !== undefined) out.text('SourceNode').text(sourceNode);
  if (source !== undefined) out.text('SourcePort').int(source.port);
}
