import type { Arguments, RespClient, RespCommand } from '../command/command.ts';
import { switchChannel } from '../shared/master-watch.ts';
import { textOf } from '../syntax/arguments.ts';

/** What `SubscriptionSync` needs from its connection. */
export interface SyncedConnection {
  readonly client: RespClient;
  /** Returns the total number of bytes received, and how many of them come after the current command. */
  readonly input: () => { readonly receivedBytes: number; readonly heldBytes: number };
  /** Called when a wait ends. */
  readonly resume: () => void;
  /** Called if no leader responds. Unlike an error reply, a disconnect makes the client resubscribe. */
  readonly destroy: () => void;
}

/**
 * Orders one connection's `SUBSCRIBE` and `UNSUBSCRIBE` commands relative to published messages. Each command waits for
 * the leader before it runs, and again before its reply is sent. Waiting here, instead of in each command, lets a
 * pipeline share the round trips. Messages that arrive after such a command are held until it has run.
 */
export class SubscriptionSync {
  readonly #connection: SyncedConnection;
  /** Input up to this position is covered by a completed barrier: the wait for all messages published before it. */
  #syncedOffset = 0;
  #isAwaitingBarrier = false;
  /** All commands up to this input position have run. */
  #executedOffset = 0;
  /** Each hold delays new messages until the input up to `offset` has run. */
  readonly #holds: { readonly offset: number; readonly release: () => void }[] = [];
  /**
   * Whether other nodes are being told of a subscription change. Meanwhile, the connection sends no replies and admits
   * no commands, because new subscriptions could otherwise delay the replies forever.
   */
  isAnnouncing = false;

  constructor(connection: SyncedConnection) {
    this.#connection = connection;
  }

  /**
   * Returns whether a command may run now. A subscription change must wait until earlier messages have reached the old
   * subscriptions. In that case, this starts a barrier, and calls `resume` when the caller should retry.
   */
  tryAdmit({ name }: RespCommand, args: Arguments): boolean {
    const { client, input, resume, destroy } = this.#connection;
    const { publisher } = client.server;
    if (!name.endsWith('subscribe') || !publisher.usesStream || !client.access || client.transaction) return true;
    if (client.server.serving.dropsMessages) return true;
    // Sentinel clients must be able to subscribe during an election, to learn its result.
    if (args.length === 2 && textOf(args[1]!) === switchChannel) return true;
    const { receivedBytes, heldBytes } = input();
    const commandEndOffset = receivedBytes - heldBytes;
    if (commandEndOffset <= this.#syncedOffset) {
      this.#executedOffset = commandEndOffset;
      return true;
    }
    if (this.#isAwaitingBarrier) return false;
    this.#isAwaitingBarrier = true;
    this.noteInput();
    publisher
      .barrier()
      .then(() => {
        this.#isAwaitingBarrier = false;
        this.#syncedOffset = receivedBytes;
        resume();
      })
      .catch(destroy);
    return false;
  }

  /**
   * Call when input arrives. During a wait, this holds back new messages, because the input has not been parsed yet and
   * may contain further subscriptions.
   */
  noteInput(): void {
    if (!this.#isAwaitingBarrier && !this.isAnnouncing) return;
    const { client, input } = this.#connection;
    this.#holds.push({ offset: input().receivedBytes, release: client.server.publisher.holdMessages() });
  }

  /**
   * Releases held messages. Call after running all possible commands. A hold delays other clients too, so it stays only
   * while a barrier or an announcement keeps its input from running.
   */
  releaseMessages(isDisconnected: boolean): void {
    const isWaiting = !isDisconnected && (this.#isAwaitingBarrier || this.isAnnouncing);
    while (this.#holds[0] && (!isWaiting || this.#holds[0].offset <= this.#executedOffset))
      this.#holds.shift()!.release();
  }

  /**
   * If subscriptions have changed, tells the other nodes. The replies are held until a `PUBLISH` on any node would
   * reflect the change.
   */
  announce(): void {
    const { client, resume, destroy } = this.#connection;
    if (!client.hasChangedSubscriptions || this.isAnnouncing) return;
    client.hasChangedSubscriptions = false;
    const { remoteSubscribers, relay, resources, publisher } = client.server;
    if (!remoteSubscribers || !relay.links?.others().length || client.server.serving.dropsMessages) return;
    this.isAnnouncing = true;
    (async () => {
      for (const _ of remoteSubscribers.feed.sendInSteps()) await resources.slices.next();
      await (publisher.usesStream ? publisher.roundTrip() : relay.confirm?.());
      this.isAnnouncing = false;
      resume();
    })().catch(destroy);
  }
}
