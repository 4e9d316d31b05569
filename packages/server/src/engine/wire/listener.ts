import { type Clock, pause } from '@dcache/base';
import type { InputGuard } from '../../security/input-guard.js';
import type { EngineClient } from './client.js';
import { EngineConnection } from './connection.js';
import type { EngineNode } from './node.js';
import { EngineError, type EngineReply } from './reply.js';
import { textOf } from './topology.js';

type OnMessage = (channel: Uint8Array, message: Uint8Array) => void;
type SubscribeCommand = 'subscribe' | 'psubscribe' | 'ssubscribe';

interface Subscription {
  readonly command: SubscribeCommand;
  /** The channel or pattern, encoded as Latin-1. */
  readonly name: string;
  readonly onMessage: OnMessage;
}

/** A pub/sub connection to one engine server. */
interface Subscriber {
  readonly connection: EngineConnection;
  /** The subscriptions sent on this connection, each with a promise that resolves when it is confirmed. */
  readonly requested: Map<string, Promise<void>>;
}

const retryDelayMs = 50;
/** Maximum number of attempts for a new subscription that the engine keeps redirecting with MOVED. */
const maxSubscribeAttempts = 20;
/** Maps each pub/sub message type to the command that subscribes to it. */
const commandByMessageType: Readonly<Record<string, SubscribeCommand>> = {
  message: 'subscribe',
  pmessage: 'psubscribe',
  smessage: 'ssubscribe',
};

/**
 * Maintains subscriptions on the engine, restoring them after a connection failure or slot migration. Each server sends
 * only its own keyspace notifications, so those subscriptions go to all primaries.
 */
export class EngineListener {
  readonly #client: EngineClient;
  readonly #clock: Clock;
  readonly #guard: InputGuard;
  /** Keyed by subscription ID, which is `<command> <name>`. */
  readonly #subscriptions = new Map<string, Subscription>();
  readonly #subscribersByNode = new Map<EngineNode, Promise<Subscriber>>();
  readonly #openSubscribers = new Set<Subscriber>();
  /** The server used for channels and patterns whose messages every server delivers. */
  #defaultNode: EngineNode | undefined;
  #pendingRepair: Promise<void> | undefined;

  /** `guard` catches exceptions from message handlers, because any client of the engine can send messages. */
  constructor(client: EngineClient, clock: Clock, guard: InputGuard) {
    this.#guard = guard;
    this.#client = client;
    this.#clock = clock;
    client.onChange = () => this.repair();
  }

  /** Subscribes, and resolves once the engine has confirmed the subscription. */
  async subscribe(command: SubscribeCommand, name: string, onMessage: OnMessage): Promise<void> {
    const id = `${command} ${name}`;
    this.#subscriptions.set(id, { command, name, onMessage });
    for (let attempt = 1; ; attempt++) {
      try {
        await this.#ensureSubscribed(id);
        return;
      } catch (error) {
        const isMoved = error instanceof EngineError && error.message.startsWith('MOVED ');
        if (!isMoved || attempt === maxSubscribeAttempts) {
          this.#subscriptions.delete(id);
          throw error;
        }
      }
      // The channel's slot has moved, so find its new server before the next attempt.
      await this.#client.discover();
      await pause(this.#clock, retryDelayMs, this.#client.connectionOptions.signal);
    }
  }

  async unsubscribe(command: SubscribeCommand, name: string): Promise<void> {
    const id = `${command} ${name}`;
    this.#subscriptions.delete(id);
    // Each command has its counterpart: `unsubscribe`, `punsubscribe` or `sunsubscribe`.
    const request = [command.replace('sub', 'unsub'), Buffer.from(name, 'latin1')];
    const subscribers = [...this.#openSubscribers].filter(({ requested }) => requested.has(id));
    for (const { requested } of subscribers) requested.delete(id);
    await Promise.all(subscribers.map(({ connection }) => connection.send([request])));
  }

  /** Resubscribes after a lost connection or a slot migration, retrying until all subscriptions are confirmed. */
  repair(): void {
    this.#pendingRepair ??= this.#resubscribeAll().finally(() => {
      this.#pendingRepair = undefined;
    });
  }

  async #resubscribeAll(): Promise<void> {
    const { signal } = this.#client.connectionOptions;
    while (!signal.aborted) {
      const attempts = [...this.#subscriptions.keys()].map((id) => this.#ensureSubscribed(id));
      if ((await Promise.allSettled(attempts)).every(({ status }) => status === 'fulfilled')) return;
      await pause(this.#clock, retryDelayMs, signal);
    }
  }

  /** Sends a subscription to the servers that deliver its messages. */
  async #ensureSubscribed(id: string): Promise<void> {
    const { command, name } = this.#subscriptions.get(id)!;
    const nameBytes = Buffer.from(name, 'latin1');
    await Promise.all(
      this.#selectNodes(command, nameBytes).map(async (node) => {
        const { connection, requested } = await this.#getOrOpenSubscriber(node);
        // The caller may have unsubscribed while the connection was opening.
        if (!this.#subscriptions.has(id)) return;
        let request = requested.get(id);
        if (!request) {
          request = connection.send([[command, nameBytes]]).then(([reply]) => {
            if (!(reply instanceof EngineError)) return;
            requested.delete(id);
            throw reply;
          });
          requested.set(id, request);
        }
        await request;
      }),
    );
  }

  /**
   * Returns the servers that must receive a subscription. Chooses a new `#defaultNode` if the subscription needs it and
   * there is no connection to it.
   */
  #selectNodes(command: SubscribeCommand, name: Buffer): readonly EngineNode[] {
    if (command === 'ssubscribe') return [this.#client.requirePrimary(name)];
    const isKeyspaceChannel = name.indexOf('__key') === 0;
    if (isKeyspaceChannel) return this.#client.primaries.map(({ node }) => node);
    // Keep the same server while its connection is open, because a second server would duplicate every message.
    if (!this.#defaultNode || !this.#subscribersByNode.has(this.#defaultNode))
      this.#defaultNode = this.#client.requirePrimary(undefined);
    return [this.#defaultNode];
  }

  #getOrOpenSubscriber(node: EngineNode): Promise<Subscriber> {
    const existing = this.#subscribersByNode.get(node);
    if (existing) return existing;
    const pendingSubscriber = EngineConnection.open(node.address, this.#client.connectionOptions).then((connection) => {
      const subscriber: Subscriber = { connection, requested: new Map() };
      this.#openSubscribers.add(subscriber);
      connection.onMessage = (reply) => this.#handleMessage(subscriber, reply);
      connection.onClose = () => {
        this.#subscribersByNode.delete(node);
        this.#openSubscribers.delete(subscriber);
        this.repair();
      };
      return subscriber;
    });
    this.#subscribersByNode.set(node, pendingSubscriber);
    pendingSubscriber.catch(() => this.#subscribersByNode.delete(node));
    return pendingSubscriber;
  }

  /** Handles an unsolicited pub/sub message. Returns false if `reply` is the reply to a command. */
  #handleMessage({ requested }: Subscriber, reply: EngineReply): boolean {
    if (!Array.isArray(reply)) return false;
    const kind = textOf(reply[0]);
    const command = commandByMessageType[kind];
    if (!command && kind !== 'sunsubscribe') return false;
    const name = Buffer.from(reply[1] as Uint8Array).toString('latin1');
    if (command) {
      const [channel, message] = reply.slice(-2) as readonly Uint8Array[];
      this.#guard.run('peer message', () =>
        this.#subscriptions.get(`${command} ${name}`)?.onMessage(channel!, message!),
      );
      return true;
    }
    // The engine sends an unsolicited `sunsubscribe` when a slot moves, so subscribe again on the new server. If the
    // subscription is no longer in `requested`, this is the reply to our own `sunsubscribe` instead.
    const isMoved = requested.delete(`ssubscribe ${name}`);
    if (isMoved) void this.#client.discover().then(() => this.repair());
    return isMoved;
  }
}
