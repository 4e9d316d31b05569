import { pause } from '#base';
import { classifyError } from '../faults.ts';
import { type ConnectionOptions, EngineConnection } from './connection.ts';
import type { EngineDiscovery } from './discovery.ts';
import type { EngineNode } from './node.ts';
import { EngineError, type EngineReply } from './reply.ts';
import { textOf } from './topology.ts';

type OnMessage = (channel: Uint8Array, message: Uint8Array) => void;
type SubscribeCommand = 'subscribe' | 'psubscribe' | 'ssubscribe';

interface Subscription {
  readonly command: SubscribeCommand;
  /** The channel or pattern, encoded as Latin-1. */
  readonly name: string;
  readonly onMessage: OnMessage;
  /** Called when a confirmed subscription is interrupted, so that messages may be missed. */
  readonly onGap: (() => void) | undefined;
  isConfirmed: boolean;
}

/** A pub/sub connection to one engine server. */
interface Subscriber {
  readonly node: EngineNode;
  readonly connection: EngineConnection;
  /** The subscriptions sent on this connection, each with a promise that resolves when it is confirmed. */
  readonly requested: Map<string, Promise<void>>;
}

const retryDelayMs = 50;
/** Maps each pub/sub message type to the command that subscribes to it. */
const commandByMessageType: Readonly<Record<string, SubscribeCommand>> = {
  message: 'subscribe',
  pmessage: 'psubscribe',
  smessage: 'ssubscribe',
};

/** Keeps an exception that a message causes from stopping the node. */
export interface Guard {
  run(source: 'peer message', handle: () => void): void;
}

/**
 * Maintains subscriptions on the engine, restoring them after a connection failure or slot migration. Each server sends
 * only its own keyspace notifications, so those subscriptions go to all primaries.
 */
export class EngineListener {
  readonly #discovery: EngineDiscovery;
  readonly #options: ConnectionOptions;
  readonly #guard: Guard;
  /** Keyed by subscription ID, which is `<command> <name>`. */
  readonly #subscriptions = new Map<string, Subscription>();
  readonly #subscribersByNode = new Map<EngineNode, Promise<Subscriber>>();
  readonly #openSubscribers = new Set<Subscriber>();
  /** The server used for channels and patterns whose messages every server delivers. */
  #defaultNode: EngineNode | undefined;
  /** The primaries as of the last refresh. */
  #primaries: readonly EngineNode[] = [];
  #isRepairing = false;
  #needsRepair = false;

  /** `guard` catches exceptions from message handlers, because any client of the engine can send messages. */
  constructor(discovery: EngineDiscovery, options: ConnectionOptions, guard: Guard) {
    this.#guard = guard;
    this.#discovery = discovery;
    this.#options = options;
    discovery.onRefresh = () => this.#followTopology();
  }

  /**
   * Subscribes, and resolves once the engine has confirmed the subscription. Like a read, it is retried until the
   * request timeout. Rejects with a `DcacheError`.
   */
  async subscribe(command: SubscribeCommand, name: string, onMessage: OnMessage, onGap?: () => void): Promise<void> {
    const { clock, timeoutMs, signal } = this.#options;
    const untilMs = clock.monotonicMs() + timeoutMs;
    const id = `${command} ${name}`;
    const subscription = { command, name, onMessage, onGap, isConfirmed: false };
    this.#subscriptions.set(id, subscription);
    while (this.#subscriptions.get(id) === subscription) {
      try {
        await this.#ensureSubscribed(id);
        subscription.isConfirmed = true;
        return;
      } catch (thrown) {
        const { isTransient, error } = classifyError(thrown, /* isRead */ true);
        if (!isTransient || signal.aborted || clock.monotonicMs() >= untilMs) {
          if (this.#subscriptions.get(id) === subscription) this.#subscriptions.delete(id);
          throw error;
        }
      }
      this.#discovery.discover();
      await pause(clock, retryDelayMs, signal);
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

  /** Leaves the servers that are no longer primaries, because they may receive no more messages, and joins new ones. */
  #followTopology(): void {
    for (const { node, connection } of this.#openSubscribers) if (node.isRetired) connection.close();
    const primaries = this.#discovery.primaries.map(({ node }) => node);
    if (primaries.some((node) => !this.#primaries.includes(node))) void this.#repair();
    this.#primaries = primaries;
  }

  /** Sends the subscriptions that a server is missing, retrying until all are confirmed. */
  async #repair(): Promise<void> {
    const { clock, signal } = this.#options;
    this.#needsRepair = true;
    if (this.#isRepairing) return;
    this.#isRepairing = true;
    while (this.#needsRepair && !signal.aborted) {
      this.#needsRepair = false;
      const results = await Promise.allSettled([...this.#subscriptions.keys()].map((id) => this.#ensureSubscribed(id)));
      if (results.every(({ status }) => status === 'fulfilled')) continue;
      this.#needsRepair = true;
      await pause(clock, retryDelayMs, signal);
    }
    this.#isRepairing = false;
  }

  #reportGap(id: string): void {
    const subscription = this.#subscriptions.get(id);
    if (subscription?.isConfirmed && !this.#options.signal.aborted) subscription.onGap?.();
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
    if (command === 'ssubscribe') return [this.#discovery.requirePrimary(name)];
    const isKeyspaceChannel = name.indexOf('__key') === 0;
    if (isKeyspaceChannel && this.#discovery.isCluster) return this.#discovery.primaries.map(({ node }) => node);
    // Keep the same server while its connection is open, because a second server would duplicate every message.
    if (!this.#defaultNode || !this.#subscribersByNode.has(this.#defaultNode))
      this.#defaultNode = this.#discovery.requirePrimary(undefined);
    return [this.#defaultNode];
  }

  #getOrOpenSubscriber(node: EngineNode): Promise<Subscriber> {
    const existing = this.#subscribersByNode.get(node);
    if (existing) return existing;
    const pendingSubscriber = EngineConnection.open(node.address, this.#options).then((connection) => {
      if (node.isRetired) {
        connection.close();
        throw new Error(`${node.name} is no longer a primary`);
      }
      const subscriber: Subscriber = { node, connection, requested: new Map() };
      this.#openSubscribers.add(subscriber);
      connection.onMessage = (reply) => this.#handleMessage(subscriber, reply);
      connection.onClose = () => {
        this.#subscribersByNode.delete(node);
        this.#openSubscribers.delete(subscriber);
        for (const id of subscriber.requested.keys()) this.#reportGap(id);
        void this.#repair();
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
    // The engine sends an unsolicited `sunsubscribe` when a slot moves, so find the slot's new server. If the
    // subscription is no longer in `requested`, this is the reply to our own `sunsubscribe` instead.
    const isMoved = requested.delete(`ssubscribe ${name}`);
    if (!isMoved) return false;
    this.#reportGap(`ssubscribe ${name}`);
    this.#discovery.discover();
    void this.#repair();
    return true;
  }
}
