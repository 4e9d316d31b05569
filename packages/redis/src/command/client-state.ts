import { TextMap, TextSet } from '@dcache/base';
import type { Check, RespError } from '@dcache/protocol';
import type { SubscriptionKind } from '../shared/subscriptions.js';
import type { ClientTracking } from '../shared/tracking.js';

/** A command that waits for data, such as BLPOP. */
export interface Waiting {
  /** In the form of the store. */
  readonly keys?: readonly Uint8Array[] | undefined;
  /** A read has not read its keys yet, or the engine lacks the command. It does not count as blocked, because `$` would still skip a new entry. */
  isStarting?: boolean;
  /** Ends the wait as if its time were over, or with an error. */
  unblock(error?: RespError): void;
  /**
   * Ends the wait without a reply. The client has `disconnected`, it has closed its sending side (`end-of-input`), or the node is
   * `closing` the connection. In the last case, the client still gets items that were taken for it.
   */
  leave(reason: 'disconnected' | 'end-of-input' | 'closing'): void;
}

/** What the commands of a connection set. The part of `RespClient` that refers to neither commands nor the server. */
export class ClientState {
  name = '';
  libraryName = '';
  libraryVersion = '';
  /** The selected database. */
  database = 0;
  lastCommand = '';
  readonly watched: TextMap<Check> = new TextMap();
  /** CLIENT TRACKING; only `Tracking` sets it. */
  tracking: ClientTracking | undefined;
  /** Only `Subscriptions` changes it. */
  readonly subscriptions: Readonly<Record<SubscriptionKind, TextSet>> = {
    channel: new TextSet(),
    pattern: new TextSet(),
    shard: new TextSet(),
  };
  /** The command that waits for data. Nothing else runs meanwhile. */
  waiting: Waiting | undefined;
  /** CLIENT PAUSE holds its next command. */
  isPaused = false;
  /** The revision of the cache after the last write of this client. */
  revision = 0;
  /** It has published without the leader's stream since its last write. Its next write waits for the other nodes. */
  hasPublished = false;
  /** It has changed its subscriptions since its last replies were sent. The next ones wait until the other nodes know that. */
  hasChangedSubscriptions = false;
  /** `CLIENT NO-TOUCH`: its reads count neither for eviction nor in the metrics. */
  isNoTouch = false;
  /** The connection stands for one HTTP request, which ends with its node. */
  isHttpRequest = false;
  /** `CLIENT REPLY`. */
  replies: 'on' | 'off' | 'skip' | 'skip-next' = 'on';

  get isBlocked(): boolean {
    return this.isPaused || (this.waiting !== undefined && !this.waiting.isStarting);
  }

  get isSubscribed(): boolean {
    const { channel, pattern, shard } = this.subscriptions;
    return channel.size + pattern.size + shard.size > 0;
  }
}
