import type { Socket } from 'node:net';
import { ByteWriter, type Clock, concatBytes } from '#base';
import { decodeMessages, encodeMessages, FrameKind, type Message, type NodeId, PeerConnection } from '#raft';
import { type Nonces, type PeerKeys, proofBytes, prove, verifyProof } from './peer-proof.ts';

export interface BusyLinksOptions {
  readonly keys: () => PeerKeys;
  readonly onMessages: (from: NodeId, messages: readonly Message[]) => void;
  readonly clock: Clock;
}

interface BusyLink {
  readonly peer: NodeId;
  readonly connection: PeerConnection;
  readonly send: (message: Message) => void;
}

/** The frame size limit. A busy announcement is only about 60 bytes long. */
const maxFrameBytes = 1_024;

/**
 * Side connections that carry only busy announcements (docs/design/scripts.md#time-limits), in addition to the
 * encrypted peer connections.
 *
 * An announcement tells the followers not to start an election while their leader is unresponsive.
 *
 * A node sends these announcements from inside a script, while its event loop is blocked. A TLS socket holds each write
 * until the event loop has confirmed the previous write, so over TLS the announcements would arrive too late and the
 * node would lose its leadership. These connections therefore use plain TCP. An announcement contains only Raft IDs and
 * a term. To prevent forgery and replay, each frame has an HMAC of the announcement and its sequence number:
 *
 *   frame   proof:32 bytes | Raft message
 */
export class BusyLinks {
  readonly #options: BusyLinksOptions;
  #links: readonly BusyLink[] = [];

  constructor(options: BusyLinksOptions) {
    this.#options = options;
  }

  has(peer: NodeId): boolean {
    return this.#links.some((link) => link.peer === peer);
  }

  /** Adds a socket on which both sides have authenticated with the shared key. `side` is `dial` if we dialed. */
  add(peer: NodeId, socket: Socket, { dialNonce, answerNonce }: Nonces, side: 'dial' | 'answer'): void {
    const { keys, onMessages, clock } = this.#options;
    const otherSide = side === 'dial' ? 'answer' : 'dial';
    let sendSequence = 0;
    let receiveSequence = 0;
    const disconnect = (): void => connection.destroy();
    const receive = (_kind: number, frame: Uint8Array): void => {
      const body = new Uint8Array(frame.subarray(proofBytes));
      const signedBytes = withSequence(receiveSequence++, body);
      const proof = frame.subarray(0, proofBytes);
      if (verifyProof(proof, keys(), `${otherSide}-busy`, dialNonce, answerNonce, signedBytes))
        onMessages(peer, decodeMessages(body));
      else disconnect();
    };
    const connection: PeerConnection = new PeerConnection(
      socket,
      {
        onApplicationFrame: receive,
        // Only application frames carry a proof, so anything else closes the connection.
        onMessages: disconnect,
        onSnapshotPiece: disconnect,
        onSnapshotAck: disconnect,
        onDropped: disconnect,
        onClose: () => {
          this.#links = this.#links.filter((link) => link.connection !== connection);
        },
      },
      { clock, maxFrameBytes, maxOutboundBytes: 2 * maxFrameBytes },
    );
    const send = (message: Message): void => {
      if (!connection.isOpen || connection.outboundBytes > maxFrameBytes) return;
      const body = encodeMessages([message]);
      const proof = prove(keys()[0]!, `${side}-busy`, dialNonce, answerNonce, withSequence(sendSequence++, body));
      connection.sendApplicationFrame(FrameKind.application, concatBytes([proof, body]));
    };
    this.#links = [...this.#links, { peer, connection, send }];
  }

  /** Writes the message synchronously, if there is a connection to its recipient. */
  send(message: Message): void {
    for (const link of this.#links) if (link.peer === message.to) link.send(message);
  }

  /** Closes the connections to `peer`, or all connections if it is omitted. */
  close(peer?: NodeId): void {
    for (const link of this.#links) if (peer === undefined || link.peer === peer) link.connection.destroy();
  }
}

function withSequence(sequence: number, body: Uint8Array): Uint8Array {
  return new ByteWriter(8 + body.length).u64(sequence).raw(body).finish();
}
