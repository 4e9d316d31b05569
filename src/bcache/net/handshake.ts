import { createHash, createHmac, hkdfSync, timingSafeEqual } from 'node:crypto';
import { ByteReader, ByteWriter, concatBytes, utf8 } from '#base';
import { CacheError } from '../errors.ts';

/*
 * The handshake of a stream between two nodes. The client sends a hello. The server replies with a proof that it has
 * the key, and the client sends its own proof. Both proofs cover the nonces of both sides, so they cannot be replayed.
 *
 *   hello      'bcache':text | version:u8 | cluster:text | node:text | incarnation:text | nonce:bytes | key ID:bytes
 *   reply      0:u8 | node:text | incarnation:text | nonce:bytes | proof:bytes
 *   rejection  1:u8 | reason:text
 *   proof      the client's proof, without a length prefix
 *
 * A nonce has 16 bytes, a key ID 8, and a proof 32. Without a key, the key ID and the proofs are empty.
 *
 * After the handshake, only the client sends messages. If there is a key, they are encrypted with a derived stream key.
 */

/** The identity and keys that this node presents in a handshake. */
export interface Identity {
  readonly cluster: string;
  readonly node: string;
  /** Identifies this run of the node. It changes on every restart. */
  readonly incarnation: string;
  /** Keys of at least 16 bytes. The first one is used to send. Without keys, streams are not encrypted. */
  readonly keys: () => readonly Uint8Array[];
}

/** A client's validated hello. `bytes` is the encoded message, which the proofs cover. */
export interface Hello {
  readonly node: string;
  readonly incarnation: string;
  readonly bytes: Uint8Array;
  readonly nonce: Uint8Array;
  readonly key: Uint8Array | undefined;
}

const magic = 'bcache';
const version = 1;
export const nonceBytes = 16;
const keyIdBytes = 8;
const streamKeyBytes = 32;
/** A peer's reason for a rejection is truncated to this length. */
const maxReasonLength = 200;
/** The first byte of the server's reply. */
const ReplyStatus = { accepted: 0, rejected: 1 } as const;

export function writeHello(identity: Identity, nonce: Uint8Array): { bytes: Uint8Array; key: Uint8Array | undefined } {
  const key = identity.keys()[0];
  const bytes = new ByteWriter()
    .text(magic)
    .u8(version)
    .text(identity.cluster)
    .text(identity.node)
    .text(identity.incarnation)
    .bytes(nonce)
    .bytes(key === undefined ? new Uint8Array(0) : keyId(key))
    .copy();
  return { bytes, key };
}

/**
 * Checks a client's first message. Throws a `CacheError` with the reason if the client is rejected; the client receives
 * it too.
 */
export function readHello(identity: Identity, bytes: Uint8Array): Hello {
  const reader = new ByteReader(bytes);
  if (reader.text() !== magic) throw new CacheError('handshake-refused', 'the peer does not use the bcache protocol');
  const peerVersion = reader.u8();
  if (peerVersion !== version)
    throw handshakeError(`the peer uses protocol version ${peerVersion}, but this node uses version ${version}`);
  const cluster = reader.text();
  const node = reader.text();
  const incarnation = reader.text();
  const nonce = reader.bytes();
  const peerKeyId = reader.bytes();
  reader.end();
  if (cluster !== identity.cluster)
    throw handshakeError(`the peer belongs to cluster '${cluster}', but this node belongs to '${identity.cluster}'`);
  if (node === identity.node)
    throw new CacheError('duplicate-id', `the peer has the same id as this node, '${node}'; ids must be unique`);
  if (nonce.length !== nonceBytes) throw handshakeError(`invalid nonce length: ${nonce.length} bytes`);
  const keys = identity.keys();
  if (keys.length === 0 && peerKeyId.length > 0) throw handshakeError('the peer has a key, but this node has none');
  const key = keys.find((candidate) => sameBytes(keyId(candidate), peerKeyId));
  if (keys.length > 0 && key === undefined)
    throw handshakeError(
      peerKeyId.length === 0 ? 'the peer has no key, but this node requires one' : 'the peer has a different key',
    );
  return { node, incarnation, bytes, nonce, key };
}

export function writeReply(identity: Identity, hello: Hello, nonce: Uint8Array): Uint8Array {
  const proof = hello.key === undefined ? noProof : prove(hello.key, 'server', hello.bytes, identity.node, nonce);
  return new ByteWriter()
    .u8(ReplyStatus.accepted)
    .text(identity.node)
    .text(identity.incarnation)
    .bytes(nonce)
    .bytes(proof)
    .copy();
}

export function writeRejection(reason: string): Uint8Array {
  return new ByteWriter().u8(ReplyStatus.rejected).text(reason).copy();
}

/** Verifies the server's reply, and returns the client's proof and the stream key. Throws a `CacheError` on failure. */
export function readReply(
  expectedNode: string,
  hello: { readonly bytes: Uint8Array; readonly key: Uint8Array | undefined; readonly nonce: Uint8Array },
  bytes: Uint8Array,
  expectedIncarnation?: string,
): { readonly proof: Uint8Array; readonly streamKey: Buffer | undefined } {
  const reader = new ByteReader(bytes);
  if (reader.u8() !== ReplyStatus.accepted)
    throw handshakeError(`the peer rejected this node, reporting: ${reader.text().slice(0, maxReasonLength)}`);
  const node = reader.text();
  const incarnation = reader.text();
  const nonce = reader.bytes();
  const proof = reader.bytes();
  reader.end();
  if (node !== expectedNode) throw handshakeError(`expected peer '${expectedNode}', but reached '${node}'`);
  // A different process now has this address, and it may belong to another cluster. If it is ours, gossip will announce
  // it.
  if (expectedIncarnation !== undefined && incarnation !== expectedIncarnation)
    throw new CacheError('unreachable', `peer '${node}' was replaced by another process at the same address`);
  if (hello.key === undefined) return { proof: noProof, streamKey: undefined };
  if (!sameBytes(proof, prove(hello.key, 'server', hello.bytes, node, nonce)))
    throw handshakeError('the peer failed to prove that it has the key');
  return {
    proof: prove(hello.key, 'client', hello.bytes, node, nonce),
    streamKey: deriveStreamKey(hello.key, hello.nonce, nonce),
  };
}

/** Verifies the client's proof and returns the stream key. Throws a `CacheError` on failure. */
export function readProof(identity: Identity, hello: Hello, nonce: Uint8Array, bytes: Uint8Array): Buffer | undefined {
  if (hello.key === undefined) return undefined;
  if (!sameBytes(bytes, prove(hello.key, 'client', hello.bytes, identity.node, nonce)))
    throw handshakeError('the peer failed to prove that it has the key');
  return deriveStreamKey(hello.key, hello.nonce, nonce);
}

const noProof = new Uint8Array(0);

/**
 * Computes a proof over the client's hello and the server's ID and nonce. `side` keeps one side's proof from being
 * reused by the other.
 */
function prove(key: Uint8Array, side: string, hello: Uint8Array, server: string, nonce: Uint8Array): Uint8Array {
  const signed = concatBytes([utf8(`${side}\0`), new ByteWriter().bytes(hello).text(server).bytes(nonce).copy()]);
  return createHmac('sha256', key).update(signed).digest();
}

function deriveStreamKey(key: Uint8Array, clientNonce: Uint8Array, serverNonce: Uint8Array): Buffer {
  return Buffer.from(hkdfSync('sha256', key, concatBytes([clientNonce, serverNonce]), 'bcache stream', streamKeyBytes));
}

/** Identifies a key without revealing it. */
function keyId(key: Uint8Array): Uint8Array {
  return createHash('sha256').update('bcache key id').update(key).digest().subarray(0, keyIdBytes);
}

function sameBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && timingSafeEqual(a, b);
}

function handshakeError(reason: string): CacheError {
  return new CacheError('handshake-refused', reason);
}
