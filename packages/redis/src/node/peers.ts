/** What Redis commands need of the other nodes. */

import type { RelayMessage } from '@dcache/protocol/commands';

/** Messages to all other nodes, beside the log. */
export interface RespRelay {
  send(message: RelayMessage): void;
  /** Resolves with the answers of the nodes that have given one in time. */
  ask(parts: readonly Uint8Array[]): Promise<readonly (readonly Uint8Array[])[]>;
  /** Resolves when the nodes that answer have received all earlier messages. Undefined if there is nothing to wait for. */
  confirm?(): Promise<unknown> | undefined;
  /** `from` is the id of the sender among the `links`. */
  onMessage: (message: RelayMessage, from?: number) => void;
  onQuestion: (parts: readonly Uint8Array[], from?: number) => readonly Uint8Array[];
  /** Undefined if the nodes have no connections to each other. */
  readonly links?: RelayLinks;
}

/** Messages to single nodes. */
export interface RelayLinks {
  /** The ids of the other members. */
  others(): readonly number[];
  /** Sends at once and in order. Returns false if the connection is full or missing; a missing one is then opened. */
  send(to: number, message: RelayMessage): boolean;
  /** Undefined if the node has not answered after a short time. */
  ask(to: number, parts: readonly Uint8Array[]): Promise<readonly Uint8Array[] | undefined>;
  /** A connection has opened, or has ended with the possible loss of messages. */
  onChange: (id: number, isUp: boolean) => void;
}

/** Sends frames with results back. Returns a promise if that takes time. It never rejects. */
export type SendResults = (payload: Uint8Array) => Promise<void> | undefined;

/** The messages about jobs that nodes give to the leader, without their meaning. */
export interface JobLink {
  /** The term of the current leader, or 0. */
  readonly term: number;
  /** Which node leads. */
  readonly leader: 'self' | 'other' | 'none';
  /** Resolves when a job that has waited since `sinceMs` should try again. Rejects when it has waited too long. */
  waitForLeader(sinceMs: number): Promise<void>;
  /** Returns false if there is no other node that leads, or if the connection to it is missing or full. */
  send(request: Uint8Array): boolean;
  /** On the leader: handles a request of the node `from`. `payload` is valid during the call. */
  onRequest: (payload: Uint8Array, answer: SendResults, from: number) => void;
  /** On the leader: the connection to a node has ended. */
  onLeave: (id: number) => void;
  /** Handles results of the leader. */
  onResults: (payload: Uint8Array) => void;
  /** Handles a receipt in the log, which has the same content. A client can have chosen it, with a check of a transaction. */
  onReceipt: (content: Uint8Array) => void;
  /** There is another leader, or the connection to the leader has ended. */
  onBreak: () => void;
  /** A receipt may be missing, for example after a snapshot. */
  onGap: () => void;
}
