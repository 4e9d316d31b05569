import { unreachable } from '#base';
import { maxLamportTime } from '../core/lamport.ts';
import type { Endpoint, QueryFilter, QueryMessage, QueryResponse, Relay, SerfMessage } from '../core/message.ts';
import { MsgpackReader, MsgpackWriter, WireError } from './msgpack.ts';
import { maxReceivedNameLength } from './swim-message.ts';

// Append only: these numbers are part of the wire protocol.
export const SerfType = {
  leave: 0,
  join: 1,
  pushPull: 2,
  userEvent: 3,
  query: 4,
  queryResponse: 5,
  conflictResponse: 6,
  keyRequest: 7,
  keyResponse: 8,
  relay: 9,
} as const;

/** The first byte of an encoded query filter. */
const FilterType = { nodes: 0, tag: 1 } as const;

const maxUint8 = 0xff;
const maxUint16 = 0xffff;
const maxUint32 = 0xffff_ffff;
const nsPerMs = 1_000_000;
const noBytes: Uint8Array = new Uint8Array(0);
/** Maximum number of filters in a query, and of names in a filter. */
const maxFilters = 256;
const maxFilterNames = 4096;
/** Maximum timeout of a query. Longer ones would only use memory. */
const maxQueryTimeoutMs = 24 * 3_600_000;

/** Writes Serf's type byte and the message's fields. The caller writes the enclosing `user` message's type byte. */
export function encodeSerf(out: MsgpackWriter, message: SerfMessage): void {
  switch (message.type) {
    case 'leave':
      out.u8(SerfType.leave).map(3).text('LTime').int(message.lTime);
      out.text('Node').text(message.node).text('Prune').bool(message.prune);
      break;
    case 'join':
      out.u8(SerfType.join).map(2).text('LTime').int(message.lTime).text('Node').text(message.node);
      break;
    case 'user-event':
      out.u8(SerfType.userEvent).map(4).text('CC').bool(message.coalesce).text('LTime').int(message.lTime);
      out.text('Name').text(message.name).text('Payload').bytes(message.payload);
      break;
    case 'query':
      encodeQuery(out, message);
      break;
    case 'query-response':
      encodeResponse(out, message);
      break;
    case 'relay':
      encodeRelay(out, message);
      break;
    default:
      unreachable(message);
  }
}

/** Decodes a Serf message. The result may contain views of `bytes`, so pass a copy of a packet. */
export function decodeSerf(bytes: Uint8Array): SerfMessage {
  const reader = new MsgpackReader(bytes, 1);
  const type = bytes[0];
  switch (type) {
    case SerfType.leave:
    case SerfType.join: {
      let lTime = 0;
      let node = '';
      let prune = false;
      reader.struct((key) => {
        if (key === 'LTime') lTime = reader.uint(maxLamportTime);
        else if (key === 'Node') node = reader.text();
        else if (key === 'Prune') prune = reader.bool();
        else return false;
        return true;
      });
      if (node === '' || node.length > maxReceivedNameLength)
        throw new WireError(`intent has an invalid member name of ${node.length} characters`);
      return type === SerfType.join ? { type: 'join', lTime, node } : { type: 'leave', lTime, node, prune };
    }
    case SerfType.userEvent: {
      let lTime = 0;
      let name = '';
      let payload = noBytes;
      let coalesce = false;
      reader.struct((key) => {
        if (key === 'LTime') lTime = reader.uint(maxLamportTime);
        else if (key === 'Name') name = reader.text();
        else if (key === 'Payload') payload = reader.raw();
        else if (key === 'CC') coalesce = reader.bool();
        else return false;
        return true;
      });
      return { type: 'user-event', lTime, name, payload, coalesce };
    }
    case SerfType.query:
      return decodeQuery(reader);
    case SerfType.queryResponse:
      return decodeResponse(reader);
    case SerfType.relay:
      return decodeRelay(reader, bytes);
    default:
      throw new WireError(type === undefined ? 'empty Serf message' : `unknown Serf message type ${type}`);
  }
}

function encodeQuery(out: MsgpackWriter, query: QueryMessage): void {
  out.u8(SerfType.query).map(11).text('Addr').bytes(query.origin.addr).text('Filters');
  if (query.filters.length === 0) out.nil();
  else out.array(query.filters.length);
  for (const filter of query.filters) out.raw(encodeFilter(filter));
  out.text('Flags').int(query.flags).text('ID').int(query.id).text('LTime').int(query.lTime);
  out.text('Name').text(query.name).text('Payload').bytes(query.payload).text('Port').int(query.origin.port);
  out.text('RelayFactor').int(query.relayFactor).text('SourceNode').text(query.sourceNode);
  out.text('Timeout').int(Math.round(query.timeoutMs * nsPerMs));
}

function decodeQuery(reader: MsgpackReader): QueryMessage {
  let addr = noBytes;
  let port = 0;
  let sourceNode = '';
  let name = '';
  let payload = noBytes;
  let flags = 0;
  let id = 0;
  let lTime = 0;
  let relayFactor = 0;
  let timeoutMs = 0;
  let filters: QueryFilter[] = [];
  reader.struct((key) => {
    if (key === 'Addr') addr = reader.raw();
    else if (key === 'Filters') filters = decodeFilters(reader);
    else if (key === 'Flags') flags = reader.uint(maxUint32);
    else if (key === 'ID') id = reader.uint(maxUint32);
    else if (key === 'LTime') lTime = reader.uint(maxLamportTime);
    else if (key === 'Name') name = reader.text();
    else if (key === 'Payload') payload = reader.raw();
    else if (key === 'Port') port = reader.uint(maxUint16);
    else if (key === 'RelayFactor') relayFactor = reader.uint(maxUint8);
    else if (key === 'SourceNode') sourceNode = reader.text();
    else if (key === 'Timeout') timeoutMs = Math.min(maxQueryTimeoutMs, Math.max(0, reader.int() / nsPerMs));
    else return false;
    return true;
  });
  const origin = checkEndpoint({ addr, port }, 'the origin of a query');
  return {
    type: 'query',
    lTime,
    id,
    origin,
    sourceNode,
    filters,
    flags,
    relayFactor,
    timeoutMs,
    name,
    payload,
  };
}

function encodeFilter(filter: QueryFilter): Uint8Array {
  const out = new MsgpackWriter();
  if (filter.kind === 'nodes') {
    out.u8(FilterType.nodes).array(filter.names.length);
    for (const name of filter.names) out.text(name);
  } else if (filter.kind === 'tag') {
    out.u8(FilterType.tag).map(2).text('Expr').text(filter.expression).text('Tag').text(filter.tag);
  } else throw new WireError('a filter of unknown type cannot be encoded, only forwarded');
  return out.copy();
}

function decodeFilters(reader: MsgpackReader): QueryFilter[] {
  const length = reader.array();
  if (length > maxFilters) throw new WireError(`query has ${length} filters; the limit is ${maxFilters}`);
  return Array.from({ length }, () => decodeFilter(reader.raw()));
}

function decodeFilter(bytes: Uint8Array): QueryFilter {
  const reader = new MsgpackReader(bytes, 1);
  if (bytes[0] === FilterType.nodes) {
    const length = reader.array();
    if (length > maxFilterNames) throw new WireError(`filter has ${length} names; the limit is ${maxFilterNames}`);
    return { kind: 'nodes', names: Array.from({ length }, () => reader.text()) };
  }
  if (bytes[0] !== FilterType.tag) return { kind: 'unknown' };
  let tag = '';
  let expression = '';
  reader.struct((key) => {
    if (key === 'Tag') tag = reader.text();
    else if (key === 'Expr') expression = reader.text();
    else return false;
    return true;
  });
  return { kind: 'tag', tag, expression };
}

function encodeResponse(out: MsgpackWriter, response: QueryResponse): void {
  out.u8(SerfType.queryResponse).map(5).text('Flags').int(response.flags).text('From').text(response.from);
  out.text('ID').int(response.id).text('LTime').int(response.lTime).text('Payload').bytes(response.payload);
}

function decodeResponse(reader: MsgpackReader): QueryResponse {
  let flags = 0;
  let from = '';
  let id = 0;
  let lTime = 0;
  let payload = noBytes;
  reader.struct((key) => {
    if (key === 'Flags') flags = reader.uint(maxUint32);
    else if (key === 'From') from = reader.text();
    else if (key === 'ID') id = reader.uint(maxUint32);
    else if (key === 'LTime') lTime = reader.uint(maxLamportTime);
    else if (key === 'Payload') payload = reader.raw();
    else return false;
    return true;
  });
  return { type: 'query-response', lTime, id, from, flags, payload };
}

/** Writes the map of the header, followed directly by the response with its own type byte. */
function encodeRelay(out: MsgpackWriter, relay: Relay): void {
  out.u8(SerfType.relay).map(2).text('DestAddr').map(3);
  out.text('IP').bytes(relay.destination.addr).text('Port').int(relay.destination.port).text('Zone').text('');
  out.text('DestName').text(relay.destinationName);
  if (relay.inner !== undefined) out.verbatim(relay.inner);
  else encodeResponse(out, relay.response);
}

function decodeRelay(reader: MsgpackReader, bytes: Uint8Array): Relay {
  let addr = noBytes;
  let port = 0;
  let destinationName = '';
  reader.struct((key) => {
    if (key === 'DestAddr')
      reader.struct((addressKey) => {
        if (addressKey === 'IP') addr = reader.raw();
        else if (addressKey === 'Port') port = reader.uint(maxUint16);
        else return false;
        return true;
      });
    else if (key === 'DestName') destinationName = reader.text();
    else return false;
    return true;
  });
  const destination = checkEndpoint({ addr, port }, 'the destination of a relay');
  const inner = bytes.subarray(reader.offset);
  if (inner[0] !== SerfType.queryResponse)
    throw new WireError(`relayed message must be a query response, got type ${inner[0]}`);
  return {
    type: 'relay',
    destination,
    destinationName,
    response: decodeResponse(new MsgpackReader(inner, 1)),
    inner,
  };
}

function checkEndpoint(endpoint: Endpoint, what: string): Endpoint {
  if (endpoint.addr.length !== 4 && endpoint.addr.length !== 16)
    throw new WireError(`${what} must have an address of 4 or 16 bytes, got ${endpoint.addr.length}`);
  return endpoint;
}
