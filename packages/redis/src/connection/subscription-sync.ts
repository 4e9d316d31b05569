import type { Arguments, RespClient, RespCommand } from '../command/command.js';
import { switchChannel } from '../shared/master-watch.js';
import { textOf } from '../syntax/arguments.js';
import { isEmbeddedStandby } from './outage-rules.js';

/** What the waits need of their connection. */
export interface SyncedConnection {
  readonly client: RespClient;
  /** The number of bytes that have arrived, and how many of them belong to later commands than the current one. */
  readonly input: () => { readonly receivedBytes: number; readonly heldBytes: number };
  /** A wait has ended. */
  readonly resume: () => void;
  /** No leader has answered. Unlike an error reply, the end of its connection makes a client subscribe again. */
  readonly destroy: () => void;
}

/**
 * Gives the `SUBSCRIBE` and `UNSUBSCRIBE` commands of one connection their place in the order of messages. Each waits for
 * the leader before it runs, and again before its reply leaves. The waits are here and not in the commands, so that a
 * whole pipeline shares them. Messages that reach this node after such a command wait until it has run.
 */
export class SubscriptionSync {
  readonly #connection: SyncedConnection;
  /** The input up to this byte has arrived before a barrier that has ended. */
  #syncedBytes = 0;
  #isCatchingUp = false;
  /** The input up to this byte has run. */
  #ranBytes = 0;
  /** Each delays later messages until the input up to its byte has run. */
  readonly #holds: { readonly bytes: number; readonly release: () => void }[] = [];
  /** Nothing is sent meanwhile. Nothing is admitted either, or further subscriptions could hold the replies without end. */
  isAnnouncing = false;

  constructor(connection: SyncedConnection) {
    this.#connection = connection;
  }

  /** False until this node has delivered all earlier messages. They belong to the old subscriptions, and not to the new ones. */
  mayRun({ name }: RespCommand, args: Arguments): boolean {
    const { client, input, resume, destroy } = this.#connection;
    const { publisher } = client.server;
    if (!name.endsWith('subscribe') || !publisher.usesStream || !client.access || client.transaction) return true;
    if (isEmbeddedStandby(client.server)) return true;
    // A client of Sentinel must hear of the end of an election.
    if (args.length === 2 && textOf(args[1]!) === switchChannel) return true;
    const { receivedBytes, heldBytes } = input();
    if (receivedBytes - heldBytes <= this.#syncedBytes) {
      this.#ranBytes = receivedBytes - heldBytes;
      return true;
    }
    if (this.#isCatchingUp) return false;
    this.#isCatchingUp = true;
    this.noteInput();
    publisher
      .barrier()
      .then(() => {
        this.#isCatchingUp = false;
        this.#syncedBytes = receivedBytes;
        resume();
      })
      .catch(destroy);
    return false;
  }

  /** Input that arrives during a wait is not parsed yet, and may contain further subscriptions. */
  noteInput(): void {
    if (!this.#isCatchingUp && !this.isAnnouncing) return;
    const { client, input } = this.#connection;
    this.#holds.push({ bytes: input().receivedBytes, release: client.server.publisher.holdMessages() });
  }

  /** Call it when the connection has run all that it can. Only a barrier or an announcement may delay other clients. */
  releaseMessages(isGone: boolean): void {
    const waits = !isGone && (this.#isCatchingUp || this.isAnnouncing);
    while (this.#holds[0] && (!waits || this.#holds[0].bytes <= this.#ranBytes)) this.#holds.shift()!.release();
  }

  /** After a change of the subscriptions, holds the replies until a `PUBLISH` on any node would count them. */
  announce(): void {
    const { client, resume, destroy } = this.#connection;
    if (!client.hasChangedSubscriptions || this.isAnnouncing) return;
    client.hasChangedSubscriptions = false;
    const { remoteSubscribers, relay, resources, publisher } = client.server;
    if (!remoteSubscribers || !relay.links?.others().length || isEmbeddedStandby(client.server)) return;
    this.isAnnouncing = true;
    (async () => {
      for (const _ of remoteSubscribers.feed.sending()) await resources.slices.next();
      await (publisher.usesStream ? publisher.roundTrip() : relay.confirm?.());
      this.isAnnouncing = false;
      resume();
    })().catch(destroy);
  }
}
