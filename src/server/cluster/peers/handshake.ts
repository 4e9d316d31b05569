import { ByteReader, BytesError, ByteWriter, concatBytes, fromUtf8, utf8 } from '#base';
import { latestLevel } from '#protocol/commands';
import { oldestLevel } from '../../log/feature-gate.ts';

/*
 * The start of a peer connection, before its frames. The dialing node sends first:
 *
 *   preface   dc 'PEER' 0d 0a 00     (8 bytes; the first one is not a letter, a TLS record or a RESP type)
 *   hello     length:u16 | protocolMin:u8 | protocolMax:u8 | feature:u16 | cluster:text | from:u64 | to:u64 | name:text
 *                        | nonce:bytes | wallMs:u64 | logMs:u64
 *   response  length:u16 | status:u8 | protocol:u8 | feature:u16 | from:u64 | message:text | nonce:bytes | proof:bytes
 *                        | gossip:u16 | name:text    (only in a refusal: the gossip port on this host, and the name of
 *                                                     the node; else 0 and an empty text)
 *                        | wallMs:u64 | logMs:u64
 *   proof     length:u16 | proof                        (from the dialing node, only if the response has a proof)
 *
 * `wallMs` and `logMs` are a `PeerTime`.
 *
 * If the nodes have a Serf key, each side proves that it knows the key by signing both nonces (`peer-proof.ts`). If
 * they have tokens instead, the response has a nonce but no proof, and the exchange in `token-proof.ts` follows.
 *
 * Nodes with a Serf key and without certificate files then start TLS (`peer-tls.ts`). Inside TLS, each side first sends
 * this message, which ties the TLS session to the handshake:
 *
 *   binding   length:u16 | nonce of the hello | nonce of the response
 *
 * `to` is the Raft ID that the dialing node expects. A node with a different ID rejects the hello, because a node that
 * has lost its log returns under a new ID and must not be mistaken for the old one. A hello from another cluster is
 * always rejected. A refusal contains neither the cluster ID nor the Raft ID, because anyone can dial.
 */

export const peerPreface: Uint8Array = Uint8Array.of(0xdc, 0x50, 0x45, 0x45, 0x52, 0x0d, 0x0a, 0x00);

/** The supported versions of the peer protocol. */
export const peerProtocol = { min: 2, max: 2 } as const;
/** A special protocol version. A hello that offers only this version opens a `BusyLinks` connection. */
export const busyProtocol = 128;
/** The feature level that this version supports. See `levels.ts` in `#protocol`. */
export const featureLevel: number = latestLevel;

const maxMessageBytes = 1_024;
/** The size of the length that precedes each handshake message. */
const lengthPrefixBytes = 2;
const maxNameBytes = 128;
/** The encoded size of a `PeerTime`. */
const timeBytes = 16;

/** A node's clock readings at the time of the handshake. */
export interface PeerTime {
  /** The wall-clock time at process start plus the elapsed monotonic time, so clock adjustments do not affect it. */
  readonly wallMs: number;
  /** The current log time if the node knows it, else 0. */
  readonly logMs: number;
}

export interface Hello {
  readonly protocolMin: number;
  readonly protocolMax: number;
  /** The feature level of the dialing node. */
  readonly feature: number;
  /** The ID of the cluster. */
  readonly cluster: string;
  /** The Raft ID of the dialing node. */
  readonly from: number;
  /** The expected Raft ID of the other node. */
  readonly to: number;
  /** The name of the dialing node. */
  readonly name: string;
  /** A new random value for each connection. */
  readonly nonce: Uint8Array;
  /** The dialing node's clock readings, if it sent them. */
  readonly time?: PeerTime | undefined;
}

// These numbers are sent on the wire. Add new ones, but never change existing ones.
export const HelloStatus = {
  ok: 0,
  foreignCluster: 1,
  otherNode: 2,
  protocol: 3,
  stopping: 4,
  noCluster: 5,
  notPeer: 6,
} as const;
export type HelloStatus = (typeof HelloStatus)[keyof typeof HelloStatus];

export interface HelloResponse {
  readonly status: HelloStatus;
  /** The selected protocol version. 0 if there is none in common. */
  readonly protocol: number;
  /** The feature level of the responding node. */
  readonly feature: number;
  /** The Raft ID of the responding node, or 0 in a refusal. */
  readonly from: number;
  /** The reason for a rejection. */
  readonly message: string;
  /** A new random value for each connection. Empty if no proof is required. */
  readonly nonce: Uint8Array;
}

/** The gossip address of a node that rejects a connection. */
export interface GossipContact {
  /** The port on the same host. */
  readonly port: number;
  /** The node's name. Empty if its version is too old to send it. */
  readonly name: string;
}

export function encodeHello(hello: Hello): Uint8Array {
  const writer = new ByteWriter(128)
    .u8(hello.protocolMin)
    .u8(hello.protocolMax)
    .u16(hello.feature)
    .text(hello.cluster)
    .u64(hello.from)
    .u64(hello.to)
    .text(hello.name)
    .bytes(hello.nonce);
  if (hello.time) writeTime(writer, hello.time);
  return concatBytes([peerPreface, withLength(writer.finish())]);
}

/** Decodes a hello, ignoring fields added by later versions. Throws a `BytesError` if it is malformed. */
export function decodeHello(body: Uint8Array): Hello {
  const reader = new ByteReader(body);
  return {
    protocolMin: reader.u8(),
    protocolMax: reader.u8(),
    feature: reader.u16(),
    cluster: reader.text(),
    from: reader.u64(),
    to: reader.u64(),
    name: reader.text(),
    nonce: new Uint8Array(reader.bytes()),
    time: readTime(reader),
  };
}

function writeTime(writer: ByteWriter, { wallMs, logMs }: PeerTime): void {
  writer.u64(Math.max(0, Math.floor(wallMs))).u64(Math.floor(logMs));
}

function readTime(reader: ByteReader): PeerTime | undefined {
  return reader.remaining < timeBytes ? undefined : { wallMs: reader.u64(), logMs: reader.u64() };
}

/** Encodes the response fields that the proof covers. */
export function encodeResponseFields(response: HelloResponse): Uint8Array {
  return new ByteWriter(64)
    .u8(response.status)
    .u8(response.protocol)
    .u16(response.feature)
    .u64(response.from)
    .text(response.message)
    .bytes(response.nonce)
    .copy();
}

/** Prefixes a handshake message with its length. Throws a `BytesError` if it is longer than 1 KiB. */
export function withLength(body: Uint8Array): Uint8Array {
  checkLength(body.length);
  return concatBytes([new ByteWriter(lengthPrefixBytes).u16(body.length).finish(), body]);
}

function checkLength(length: number): void {
  if (length > maxMessageBytes)
    throw new BytesError(`the handshake is ${length} bytes; the limit is ${maxMessageBytes}`);
}

function validateName(name: Uint8Array): Uint8Array {
  if (name.length > maxNameBytes)
    throw new BytesError(`the node name is ${name.length} bytes; the limit is ${maxNameBytes}`);
  return name;
}

/** Encodes the complete response. Pass an empty `proof` if none is required. */
export function encodeHelloResponse(
  fields: Uint8Array,
  proof: Uint8Array,
  gossip?: GossipContact,
  time?: PeerTime,
): Uint8Array {
  const writer = new ByteWriter(fields.length + 40).raw(fields).bytes(proof);
  if (gossip) writer.u16(gossip.port).bytes(validateName(utf8(gossip.name)));
  // The time follows the gossip contact, so it needs an empty contact as a placeholder.
  else if (time) writer.u16(0).text('');
  if (time) writeTime(writer, time);
  return withLength(writer.copy());
}

/**
 * Decodes a response, ignoring fields added by later versions. `fields` are the bytes that the proof covers. Throws a
 * `BytesError` if it is malformed.
 */
export function decodeHelloResponse(body: Uint8Array): {
  readonly answer: HelloResponse;
  readonly fields: Uint8Array;
  readonly proof: Uint8Array;
  readonly gossip: GossipContact | undefined;
  readonly time: PeerTime | undefined;
} {
  const reader = new ByteReader(body);
  const response: HelloResponse = {
    status: reader.u8() as HelloStatus,
    protocol: reader.u8(),
    feature: reader.u16(),
    from: reader.u64(),
    message: reader.text(),
    nonce: new Uint8Array(reader.bytes()),
  };
  const fields = body.slice(0, reader.offset);
  const proof = new Uint8Array(reader.bytes());
  return { answer: response, fields, proof, gossip: readGossip(reader), time: readTime(reader) };
}

/** Reads the gossip contact, which only a refusal includes. */
function readGossip(reader: ByteReader): GossipContact | undefined {
  if (reader.remaining === 0) return undefined;
  const port = reader.u16();
  const name = reader.remaining === 0 ? new Uint8Array() : validateName(reader.bytes());
  return port === 0 ? undefined : { port, name: fromUtf8(name) };
}

/**
 * Whether a node with this feature level cannot read the log, whose commands go up to `level`. Such a node must not
 * become a voter, because it would stop at the first unreadable entry and cost the cluster a vote.
 */
export function isTooOld(feature: number, level = 0): boolean {
  return feature < Math.max(level, oldestLevel);
}

/** Returns the rejection message for a node whose version is too old. */
export function tooOldMessage(name: string, feature: number): string {
  return feature < oldestLevel
    ? `${name} runs a version before 0.14.0; upgrade every node to 0.14.0 first, one version at a time (docs/runbooks/upgrade.md)`
    : `${name} runs an earlier version, which cannot read commands in this cluster's log; upgrade it to the same version as the other nodes`;
}

/** Builds a response that rejects a hello without disclosing this node's Raft ID. */
export function refusalWith(status: HelloStatus, message: string): HelloResponse {
  return { status, message, protocol: 0, feature: featureLevel, from: 0, nonce: new Uint8Array() };
}

/** Validates a hello and returns the response. `self.level` is the highest feature level in this node's log. */
export function respondToHello(
  hello: Hello,
  self: { readonly id: number; readonly cluster: string | undefined; readonly level?: number | undefined },
): HelloResponse {
  if (isTooOld(hello.feature, self.level))
    return refusalWith(HelloStatus.protocol, tooOldMessage(hello.name, hello.feature));
  const protocol = hello.protocolMin === busyProtocol ? busyProtocol : Math.min(hello.protocolMax, peerProtocol.max);
  if (protocol < Math.max(hello.protocolMin, peerProtocol.min))
    return refusalWith(
      HelloStatus.protocol,
      `the peer requested protocol versions ${hello.protocolMin} to ${hello.protocolMax}, but this node supports ${peerProtocol.min} to ${peerProtocol.max}`,
    );
  if (self.cluster === undefined) return refusalWith(HelloStatus.noCluster, 'this node has not joined a cluster yet');
  if (hello.cluster !== self.cluster)
    return refusalWith(HelloStatus.foreignCluster, `this node does not belong to cluster ${hello.cluster}`);
  if (hello.to !== self.id)
    return refusalWith(
      HelloStatus.otherNode,
      'this node has another Raft id: the member that was dialed has moved, or was restarted without its log',
    );
  return {
    status: HelloStatus.ok,
    message: '',
    protocol,
    feature: featureLevel,
    from: self.id,
    nonce: new Uint8Array(),
  };
}

/**
 * Extracts one handshake message after `prefaceBytes`. Returns its body and the remaining bytes, or undefined if it is
 * incomplete. Throws a `BytesError` if it is longer than 1 KiB.
 */
export function splitHandshake(
  bytes: Uint8Array,
  prefaceBytes: number,
): { readonly body: Uint8Array; readonly rest: Uint8Array } | undefined {
  const start = prefaceBytes + lengthPrefixBytes;
  if (bytes.length < start) return undefined;
  const length = (bytes[prefaceBytes]! << 8) | bytes[prefaceBytes + 1]!;
  checkLength(length);
  const end = start + length;
  if (bytes.length < end) return undefined;
  return { body: bytes.subarray(start, end), rest: bytes.subarray(end) };
}
