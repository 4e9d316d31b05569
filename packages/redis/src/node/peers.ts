/** What Redis commands need of the other nodes. */

import type { Command, RelayMessage, Reply } from '@dcache/protocol/commands';

/** Messages to all other nodes, beside the log. */
export interface RespRelay {
  send(message: RelayMessage): void;
  /** Resolves with the answers of the nodes that have given one in time. */
  ask(parts: readonly Uint8Array[]): Promise<readonly (readonly Uint8Array[])[]>;
  onMessage: (message: RelayMessage) => void;
  onQuestion: (parts: readonly Uint8Array[]) => readonly Uint8Array[];
}

export interface KeyLock {
  end(): void;
}

/** Makes the writes of others wait, so that a transaction need not run again and again. Its checks still decide. */
export interface KeyLocks {
  /** A lock of more keys is a long one, for all keys. */
  readonly maxKeys: number;
  /** Resolves when this node has the lock of these keys, or when it will not get it soon. The caller must end it. */
  take(names: ReadonlySet<string> | 'all'): Promise<KeyLock>;
  /** Set while this node has a lock or waits for one. Resolves at its end. */
  readonly taken: Promise<void> | undefined;
}

/** Sends frames with results back. */
export type SendResults = (payload: Uint8Array) => void;

/** The messages about jobs that nodes give to the leader, without their meaning. */
export interface JobLink {
  /** The term of the current leader, or 0. */
  readonly term: number;
  readonly isLeader: boolean;
  /** Returns false if there is no other node that leads, or no connection to it. */
  send(request: Uint8Array): boolean;
  /** Appends a command if this node is the leader in this term. Otherwise rejects with a `NotAppendedError`. */
  append(command: Command, term: number): Promise<Reply>;
  /** On the leader: handles a request. `payload` is valid during the call. */
  onRequest: ((payload: Uint8Array, answer: SendResults) => void) | undefined;
  /** Handles results of the leader. */
  onResults: (payload: Uint8Array) => void;
  /** Handles a receipt in the log, which has the same content. During an upgrade, a client can have chosen it. */
  onReceipt: (content: Uint8Array) => void;
  /** There is another leader, or the connection to the leader has ended. */
  onBreak: () => void;
  /** A receipt may be missing, for example after a snapshot. */
  onGap: () => void;
}
