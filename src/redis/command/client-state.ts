import { TextMap, TextSet } from '#base';
import type { Check, RespError } from '#protocol';
import type { SubscriptionKind } from '../shared/subscriptions.ts';
import type { ClientTracking } from '../shared/tracking.ts';

/** A blocking command, such as BLPOP, that is waiting for data. */
export interface BlockedCommand {
  /** The awaited keys, including their database prefix. */
  readonly keys?: readonly Uint8Array[] | undefined;
  /**
   * True until a blocking read has first read its keys, or an external engine has received the command. The client does
   * not count as blocked yet, because XREAD with the ID `$` would still miss an entry that is added now.
   */
  isStarting?: boolean;
  /** Ends the wait as if it had timed out, or with an error. */
  unblock(error?: RespError): void;
  /**
   * Ends the wait without a reply, because the client has `disconnected`, the client has half-closed the connection
   * (`end-of-input`), or the node is `closing` it. In the last case, the client still receives any items that were
   * already popped for it.
   */
  leave(reason: 'disconnected' | 'end-of-input' | 'closing'): void;
}

/** Per-connection state. This is the part of `RespClient` that does not depend on command or server types. */
export class ClientState {
  name = '';
  libraryName = '';
  libraryVersion = '';
  /** The selected database. */
  database = 0;
  lastCommand = '';
  /** The keys passed to WATCH, by name, each with the condition that EXEC checks. */
  readonly watched: TextMap<Check> = new TextMap();
  /** The CLIENT TRACKING state. Only `Tracking` may set it. */
  tracking: ClientTracking | undefined;
  /** The client's subscriptions, by kind. Only `Subscriptions` may change them. */
  readonly subscriptions: Readonly<Record<SubscriptionKind, TextSet>> = {
    channel: new TextSet(),
    pattern: new TextSet(),
    shard: new TextSet(),
  };
  /** The command that is currently blocked. The client's later commands do not run until it finishes. */
  waiting: BlockedCommand | undefined;
  /** Whether CLIENT PAUSE is delaying the client's next command. */
  isPaused = false;
  /** The cache revision after this client's last write. */
  revision = 0;
  /**
   * Whether the client has sent a pub/sub message directly to other nodes, instead of through the leader. If so, its
   * next write waits until they have received it.
   */
  hasPublished = false;
  /**
   * Whether subscriptions have changed since the last replies. If so, the next replies are held until the other nodes
   * have been told of the change.
   */
  hasChangedSubscriptions = false;
  /** Set by `CLIENT NO-TOUCH`, which excludes the client's reads from eviction order and metrics. */
  isNoTouch = false;
  /** Whether the connection represents a single HTTP request, which never moves to another node. */
  isHttpRequest = false;
  /** Set by `CLIENT REPLY`. SKIP sets `skip-next`, which becomes `skip` for one command. */
  replyMode: 'on' | 'off' | 'skip' | 'skip-next' = 'on';

  get isBlocked(): boolean {
    return this.isPaused || (this.waiting !== undefined && !this.waiting.isStarting);
  }

  get isSubscribed(): boolean {
    const { channel, pattern, shard } = this.subscriptions;
    return channel.size + pattern.size + shard.size > 0;
  }
}
