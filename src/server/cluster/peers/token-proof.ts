import type { Socket } from 'node:net';
import { ByteReader, ByteWriter, concatBytes } from '#base';
import { withLength } from './handshake.ts';
import { type PeerKeys, proofBytes, prove, verifyProof } from './peer-proof.ts';

/*
 * The exchange in which two nodes prove that they share a token. It follows a hello response that has a nonce but no
 * proof. The dialer goes first, so that an unauthenticated caller learns nothing derived from a token.
 *
 *   dialer    length:u16 | proofs      32 bytes per key, for up to `maxPeerKeys` keys; empty without tokens
 *   acceptor  length:u16 | accepted:u8 | proof:bytes | refusal:text      `proof` is made with the common key, or empty
 */

/** What both sides have sent so far, and the nonces in it. */
export interface Exchange {
  /** The nonce from the dialer's hello. */
  readonly dialNonce: Uint8Array;
  /** The nonce from the acceptor's hello response. */
  readonly answerNonce: Uint8Array;
  readonly transcript: Uint8Array;
}

/** Reads the next handshake message. */
type Read = (socket: Socket) => Promise<Uint8Array>;

/**
 * Runs the dialing side of the exchange. Returns whether the peer authenticated, and throws if it rejects this node.
 */
export async function proveToken(socket: Socket, keys: PeerKeys, exchange: Exchange, read: Read): Promise<boolean> {
  const { dialNonce, answerNonce, transcript } = exchange;
  const proofs = concatBytes(keys.map((key) => prove(key, 'dial', dialNonce, answerNonce, transcript)));
  socket.write(withLength(proofs));
  const reader = new ByteReader(await read(socket));
  const isAccepted = reader.u8() === 1;
  const proof = new Uint8Array(reader.bytes());
  if (!isAccepted) throw new Error(`refused: ${reader.text()}`);
  return verifyProof(proof, keys, 'answer', dialNonce, answerNonce, concatBytes([transcript, proofs]));
}

/**
 * Runs the accepting side of the exchange. `refusalOf` returns the reason, if any, to reject a peer without a valid
 * proof. Returns whether the peer authenticated, and that reason.
 */
export async function verifyPeerToken(
  socket: Socket,
  keys: PeerKeys,
  exchange: Exchange,
  read: Read,
  refusalOf: () => string | undefined,
): Promise<{ readonly isProven: boolean; readonly refusal: string | undefined }> {
  const { dialNonce, answerNonce, transcript } = exchange;
  const proofs = await read(socket);
  const sharedKey = keys.find((key) => {
    for (let at = 0; at < proofs.length; at += proofBytes)
      if (verifyProof(proofs.subarray(at, at + proofBytes), [key], 'dial', dialNonce, answerNonce, transcript))
        return true;
    return false;
  });
  const refusal = sharedKey ? undefined : refusalOf();
  const proof = sharedKey
    ? prove(sharedKey, 'answer', dialNonce, answerNonce, concatBytes([transcript, proofs]))
    : new Uint8Array();
  const response = new ByteWriter(128).u8(refusal === undefined ? 1 : 0).bytes(proof);
  socket.write(withLength(response.text(refusal ?? '').copy()));
  return { isProven: sharedKey !== undefined, refusal };
}
