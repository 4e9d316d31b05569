import type { RelayMessage } from '#protocol/commands';
import type { RespStream } from './message-stream.ts';

/** Sends messages and queries to all other nodes, bypassing the log. */
export interface RespRelay {
  send(message: RelayMessage): void;
  /** Queries all other nodes, and resolves with the replies that arrive in time. */
  queryAll(parts: readonly Uint8Array[]): Promise<readonly (readonly Uint8Array[])[]>;
  /** Test server only: resolves once the other nodes have all earlier messages. Undefined without other nodes. */
  confirm?(): Promise<unknown> | undefined;
  /** Handles a message from another node. `from` is the sender's ID in `links`. */
  onMessage: (message: RelayMessage, from?: number) => void;
  /** Handles a query from another node and returns the reply. */
  onQuery: (parts: readonly Uint8Array[], from?: number) => readonly Uint8Array[];
  /** Addresses individual nodes. Undefined if the nodes have no direct connections. */
  readonly links?: RelayLinks;
  /** The ordered pub/sub stream. Undefined in deployments that never elect a leader. */
  readonly stream?: RespStream | undefined;
}

/** Sends messages and queries to individual nodes. */
export interface RelayLinks {
  /** The ids of the other members. */
  others(): readonly number[];
  /** Sends immediately and in order. Returns false if the connection is congested, or must first be opened. */
  send(to: number, message: RelayMessage): boolean;
  /** Queries one node. Resolves with undefined after a short timeout. */
  query(to: number, parts: readonly Uint8Array[]): Promise<readonly Uint8Array[] | undefined>;
  /** Called when a connection opens or closes. Messages may have been lost when it closes. */
  onChange: (id: number, isUp: boolean) => void;
}
