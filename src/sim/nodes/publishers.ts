/**
 * Checks messages against the writes of their publisher (docs/design/commands.md#order-within-a-connection, docs/design/messages.md#the-message-stream), in the runs of
 * `npm run sim -- --driver --pipelines --seeds 200`.
 */
import { encodeRespReply, RespPush, type RespReply } from '#protocol';
import { announcements } from '../checker/announcements.ts';
import { ask } from '../platform/ask.ts';
import { ClientSocket } from '../platform/client-socket.ts';
import type { Connections } from '../platform/connections.ts';
import type { SimulatedNode } from '../platform/simulated-node.ts';
import { Violation } from '../violation.ts';
import type { Member } from './member.ts';
import { observeWrite } from './notified-writes.ts';
import type { PipelineWorld } from './pipelines.ts';

/** The events that are counted here. */
export const publisherEvents: readonly string[] = [
  'message behind its write',
  'write behind its message',
  'message behind its notifications',
];

const channel = 'written';
/** After this time on a steady link, a node has caught up with the stream of the leader. In milliseconds. */
const catchUpMs = 420;
/** The pause between the connection of a publisher and its first command, in milliseconds. */
const answerMs = 150;
/** The longest additional delay of one link. With it, the link is still steady. */
const maxDetourMs = 50;

/** A connection that writes a key and publishes its values. */
interface Publisher {
  readonly key: string;
  /** Its node, and the leader, which publishes for scripts. */
  readonly senders: readonly [own: Member, leader: Member];
  /** The term of that leader. */
  readonly term: number | undefined;
  /** The voters that both knew at the beginning. */
  readonly known: readonly number[];
  readonly sinceMs: number;
  readonly renewals: number;
  readonly audience: Map<SimulatedNode, Subscriber>;
}

interface Subscriber {
  readonly member: Member;
  readonly heard: Set<number>;
}

export class Publishers {
  readonly #world: PipelineWorld;
  readonly #connections: Connections;
  readonly #publishers = new Map<string, Publisher>();
  readonly #subscribed = new WeakSet<SimulatedNode>();
  readonly #notifies: boolean;
  #count = 0;

  constructor(world: PipelineWorld, connections: Connections, notifies = false) {
    this.#notifies = notifies;
    this.#world = world;
    this.#connections = connections;
  }

  /** Called when a node has started. */
  async join(node: SimulatedNode): Promise<void> {
    node.replica.changes.listen(({ key }) => {
      const one = this.#publishers.get(textOf(key));
      // A client can read at the end of this turn. A snapshot has no key.
      for (const publisher of key.length === 0 ? this.#publishers.values() : one ? [one] : [])
        this.#world.scheduler.after(0, () => this.#written(publisher, node));
    });
    await this.#subscribe(node);
  }

  async #subscribe(node: SimulatedNode): Promise<void> {
    const disconnected = (): void => {
      for (const { audience } of this.#publishers.values()) audience.delete(node);
      this.#subscribed.delete(node);
      if (!node.supervisor.node.member.replica.serving.isLeaving)
        node.clock.after(10, () => this.#world.watch(this.#subscribe(node)));
    };
    this.#subscribed.add(node);
    await ask(node.connect({ hear: (reply) => this.#heard(node, reply), end: disconnected }), 'subscribe', channel);
  }

  /** Connects a publisher to any node. */
  begin(): void {
    if (this.#notifies) observeWrite(this.#world, `notified${++this.#count}`);
    const { scheduler, members, renewals } = this.#world;
    const [own, leader] = [scheduler.pick(members()), this.#world.leader()];
    if (!own.node || own.process!.isPaused || !leader) return;
    const senders = [own, leader] as const;
    const running = members().filter(({ node }) => node && this.#subscribed.has(node));
    // A learner gets its log from a nearby voter, which can be faster than the messages of the leader.
    // So can the log of a new leader, until a node has caught up with its stream.
    const isKnown = ({ id, node }: Member): boolean =>
      node!.replica.messages.isOpen &&
      senders.every(({ node }) => node!.replica.log.status().confState.voters.includes(id));
    const publisher: Publisher = {
      key: `told${++this.#count}`,
      senders,
      term: termOf(leader),
      known: running.filter(isKnown).map(({ id }) => id),
      sinceMs: scheduler.nowMs,
      renewals: renewals(),
      audience: new Map(running.map((member) => [member.node!, { member, heard: new Set() }])),
    };
    this.#publishers.set(publisher.key, publisher);
    const { node } = own;
    scheduler.after(answerMs, () => own.node === node && this.#publish(publisher));
    scheduler.after(15_000, () => this.#publishers.delete(publisher.key));
  }

  #publish({ key, senders }: Publisher): void {
    const { scheduler, members } = this.#world;
    // Messages and the log take different ways, and one of them is slow.
    const [from, to] = [scheduler.pick(senders).id, scheduler.pick(members()).id];
    scheduler.after(500, this.#connections.detour(from, to, scheduler.between(0, maxDetourMs)));
    const commands = announcements(key, channel, 2 + scheduler.below(5), scheduler.random).flat();
    let hasFailed = false;
    const receive = (chunk: Uint8Array): void => {
      hasFailed ||= /^-/m.test(textOf(chunk));
    };
    const socket = new ClientSocket(scheduler, senders[0], receive, () => {});
    const gapMs = scheduler.pick([0, 2, 10]);
    let atMs = 0;
    for (const words of commands) {
      atMs += scheduler.between(0, gapMs);
      // After a failed write, the values and the messages would not match.
      const bytes = (): Uint8Array => (hasFailed ? Buffer.alloc(0) : encodeRespReply(words.map(bytesOf), 2));
      scheduler.after(atMs, () => socket.send(bytes));
    }
    scheduler.after(10_000, () => socket.close());
  }

  /** The node of a subscriber has applied the earlier writes, and its reads see them. */
  #heard(node: SimulatedNode, reply: RespReply): void {
    const [word, , message] = reply instanceof RespPush ? reply.items : [];
    if (word !== 'message') return;
    const [key, text] = textOf(message as Uint8Array).split(' ');
    const [publisher, number] = [this.#publishers.get(key!), Number(text)];
    const subscriber = publisher?.audience.get(node);
    if (!publisher || !subscriber) return;
    const { scheduler, watch, counted } = this.#world;
    if (subscriber.heard.has(number)) this.#fail(publisher, node, `gets message ${number} twice`);
    subscriber.heard.add(number);
    const check = (value: number, where: string): void => {
      if (value < number) this.#fail(publisher, node, `gets message ${number}, and then ${where} has ${value}`);
    };
    scheduler.after(0, () => {
      if (subscriber.member.node !== node) return;
      check(valueOn(node, publisher), 'its node');
      counted('message behind its write');
      if (subscriber.member.process!.isPaused || !scheduler.chance(0.1)) return;
      const read = ask(node.connect(), 'get', publisher.key);
      watch(
        read.then(
          (value) => check(numberOf(value as Uint8Array | undefined), 'a read'),
          () => {},
        ),
      );
    });
  }

  /** A node that shows a write has delivered the earlier messages, if both have come from the leader on one connection. */
  #written(publisher: Publisher, node: SimulatedNode): void {
    const subscriber = publisher.audience.get(node);
    if (subscriber?.member.node !== node || !this.#isSteady(publisher, subscriber.member)) return;
    const value = valueOn(node, publisher);
    for (let number = 1; number < value; number++)
      if (!subscriber.heard.has(number))
        this.#fail(publisher, node, `can read ${value} before it gets message ${number}`);
    if (value > 1) this.#world.counted('write behind its message');
  }

  /** Whether the node has had one leader and one steady connection to it since the publisher began. */
  #isSteady({ senders, term, known, sinceMs }: Publisher, member: Member): boolean {
    const neededMs = this.#world.scheduler.nowMs - sinceMs + catchUpMs;
    const isSteady = (sender: Member): boolean =>
      (sender.process?.awakeMs ?? 0) > neededMs &&
      termOf(sender) === term &&
      (sender === member ||
        (sender.node!.replica.log.otherMemberIds().includes(member.id) &&
          this.#connections.steadyMs(sender.id, member.id) > neededMs));
    return known.includes(member.id) && member.process!.awakeMs > neededMs && senders.every(isSteady);
  }

  #fail({ key, renewals, senders }: Publisher, node: SimulatedNode, what: string): void {
    // A cluster that begins again loses the earlier writes.
    if (this.#world.renewals() !== renewals) return;
    const message = `node ${senders[0].id} writes and publishes ${key}; a subscriber on node ${node.id} ${what}`;
    this.#world.fail(new Violation('messages', message));
  }
}

const bytesOf = (word: string): Uint8Array => Buffer.from(word);
const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString();
const numberOf = (value: Uint8Array | undefined): number => Number(value ? textOf(value) : 0);
const termOf = ({ node }: Member): number | undefined => node?.replica.log.status().term;
const valueOn = ({ replica }: SimulatedNode, { key }: Publisher): number =>
  numberOf(replica.stateMachine.read(bytesOf(key))?.value);
