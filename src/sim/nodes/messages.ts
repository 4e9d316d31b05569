import { encodeRespReply } from '#protocol';
import { ClientSocket } from '../platform/client-socket.ts';
import type { Connections } from '../platform/connections.ts';
import type { SimulatedNode } from '../platform/simulated-node.ts';
import { Violation } from '../violation.ts';
import type { Member } from './member.ts';
import type { PipelineWorld } from './pipelines.ts';

const channel = 'news';
const script = "return redis.call('PUBLISH', ARGV[1], ARGV[2])";
/** Between healthy nodes, a PUBLISH has its reply within this time. In milliseconds. */
const promptMs = 1_000;
/** Nodes and links count as healthy after this time without a fault, which covers a change of the leader. */
const healthyMs = 6_000;

interface Message {
  readonly sentMs: number;
  /** When its publisher got a reply that is no error. Infinite until then. */
  confirmedMs: number;
  /** When its publisher got that reply, or a subscriber got the message. */
  observedMs: number;
}

/** One connection, from its SUBSCRIBE until its UNSUBSCRIBE or its end. */
interface Subscription {
  readonly node: SimulatedNode;
  readonly openedMs: number;
  /** When it got the reply to SUBSCRIBE, and when it sent UNSUBSCRIBE. Infinite until then. */
  subscribedMs: number;
  leavingMs: number;
  /** The ids of its messages, in their order. */
  readonly heard: Set<number>;
}

/**
 * Checks the promises of pub/sub (docs/design/messages.md#the-message-stream), with a subscriber on each node:
 *
 * - All subscribers get their messages in one order, which agrees with what any client has observed.
 * - A subscriber gets each message of its time once, or is disconnected. Disconnections are counted, because a run
 *   with only planned changes of the leader must have none.
 * - A PUBLISH between healthy nodes does not wait for the others.
 */
export class Messages {
  readonly #world: PipelineWorld;
  readonly #connections: Connections;
  /** By id. */
  readonly #messages: Message[] = [];
  readonly #all: Subscription[] = [];
  readonly #current = new WeakMap<SimulatedNode, Subscription>();
  readonly #termSinceMs = new Map<number, number>();
  delivered = 0;

  constructor(world: PipelineWorld, connections: Connections) {
    this.#world = world;
    this.#connections = connections;
  }

  get published(): number {
    return this.#messages.length;
  }

  /** Publishes on a running node. Sometimes it uses a transaction, or a script if that is allowed. */
  publish(member: Member, usesScripts: boolean): void {
    const { scheduler } = this.#world;
    if (!this.#current.has(member.node!)) this.#subscribe(member);
    const message: Message = { sentMs: scheduler.nowMs, confirmedMs: Infinity, observedMs: Infinity };
    const words = [channel, `m${this.#messages.push(message) - 1}`];
    const plain = [['PUBLISH', ...words]];
    const others = [[['MULTI'], ...plain, ['EXEC']], ...(usesScripts ? [[['EVAL', script, '0', ...words]]] : [])];
    const commands = scheduler.chance(0.8) ? plain : scheduler.pick(others);
    const receive = (chunk: Uint8Array): void => {
      const type = /^[-:]/m.exec(Buffer.from(chunk).toString())?.[0];
      if (type) socket.close();
      if (type !== ':') return;
      message.confirmedMs = scheduler.nowMs;
      message.observedMs = Math.min(message.observedMs, scheduler.nowMs);
    };
    const socket = new ClientSocket(scheduler, member, receive, () => {});
    socket.send(() => Buffer.concat(commands.map(encode)));
    if (commands !== plain || !this.#isHealthy(member)) return;
    const { subscribedMs, leavingMs } = this.#current.get(member.node!)!;
    const followsSubscriptionChange = subscribedMs === Infinity || leavingMs !== Infinity;
    const isStuck = member.node!.replica.cluster.health.node.checkStuck() !== undefined;
    scheduler.after(promptMs, () => this.#checkPrompt(member, message, followsSubscriptionChange, isStuck));
  }

  /** Whether each node has a subscriber that has got a message from after this time. If not, it publishes again. */
  reachAll(members: readonly Member[], sinceMs: number): boolean {
    const isReached = ({ node }: Member): boolean =>
      [...(this.#current.get(node!)?.heard ?? [])].some((id) => this.#messages[id]!.sentMs > sinceMs);
    const running = members.filter(({ node }) => node !== undefined);
    if (running.every(isReached)) return true;
    if (this.#world.scheduler.nowMs - (this.#messages.at(-1)?.sentMs ?? 0) > 200)
      for (const member of running) this.publish(member, false);
    return false;
  }

  #subscribe(member: Member): void {
    const { scheduler, counted } = this.#world;
    const node = member.node!;
    const subscription: Subscription = {
      node,
      openedMs: scheduler.nowMs,
      subscribedMs: Infinity,
      leavingMs: Infinity,
      heard: new Set(),
    };
    this.#current.set(node, subscription);
    this.#all.push(subscription);
    const end = (event: string): void => {
      if (subscription.subscribedMs !== Infinity) counted(event);
      socket.close();
      this.#current.delete(node);
    };
    const receive = (chunk: Uint8Array): void => {
      for (const line of Buffer.from(chunk).toString().split('\r\n')) {
        if (line === 'subscribe') subscription.subscribedMs = scheduler.nowMs;
        else if (/^m\d+$/.test(line)) this.#onMessage(subscription, Number(line.slice(1)));
        else if (line === 'unsubscribe') {
          this.#checkComplete(subscription, subscription.leavingMs);
          end('subscription ended');
        }
      }
    };
    const socket = new ClientSocket(scheduler, member, receive, () => {});
    socket.onDisconnect(() => end('subscriber disconnected'));
    socket.send(() => encode(['SUBSCRIBE', channel]));
    scheduler.after(scheduler.between(1_000, 40_000), () => {
      subscription.leavingMs = scheduler.nowMs;
      socket.send(() => encode(['UNSUBSCRIBE', channel]));
    });
  }

  #onMessage(subscription: Subscription, id: number): void {
    const { heard, openedMs } = subscription;
    const message = this.#messages[id];
    this.delivered++;
    if (!message) return this.#fail(subscription, `gets message ${id}, which was not published`);
    if (heard.has(id)) this.#fail(subscription, `gets message ${id} twice`);
    if (message.observedMs < openedMs) this.#fail(subscription, `gets message ${id} from before its SUBSCRIBE`);
    for (const earlier of heard)
      if (message.observedMs < this.#messages[earlier]!.sentMs)
        this.#fail(subscription, `gets message ${id} after ${earlier}, which was published later`);
    for (const other of this.#all.filter((one) => one.heard.has(id))) {
      const order = [...other.heard];
      const swapped = order.slice(order.indexOf(id)).find((later) => heard.has(later));
      if (swapped !== undefined) this.#fail(subscription, `gets ${swapped} before ${id}, unlike node ${other.node.id}`);
    }
    heard.add(id);
    message.observedMs = Math.min(message.observedMs, this.#world.scheduler.nowMs);
    this.#checkComplete(subscription, message.sentMs);
  }

  /** A connected subscriber must have every message that was sent after it had subscribed, and observed before `untilMs`. */
  #checkComplete(subscription: Subscription, untilMs: number): void {
    const { heard, subscribedMs } = subscription;
    const missing = this.#messages.findIndex(
      ({ sentMs, observedMs }, id) => sentMs > subscribedMs && observedMs < untilMs && !heard.has(id),
    );
    if (missing !== -1) this.#fail(subscription, `lacks message ${missing}, and is still connected`);
  }

  #checkPrompt(member: Member, { confirmedMs }: Message, followsSubscriptionChange: boolean, wasStuck: boolean): void {
    const { fail, counted, members, scheduler } = this.#world;
    if (!this.#isHealthy(member)) return;
    // A PUBLISH must not overtake a SUBSCRIBE or UNSUBSCRIBE, which can wait for the node to apply earlier writes.
    const mayWaitForDisk = followsSubscriptionChange && member.hadDiskFaultSince(scheduler.nowMs - healthyMs);
    if (confirmedMs === Infinity && mayWaitForDisk)
      counted(wasStuck ? 'message delayed on a stuck node' : 'message delayed by a disk');
    else if (confirmedMs === Infinity)
      fail(new Violation('messages', `a PUBLISH on the healthy node ${member.id} has no reply after ${promptMs} ms`));
    if (members().some(({ process }) => process?.isPaused)) counted('message beside a paused node');
  }

  /** Whether this node, the leader and a follower have worked together for some time. */
  #isHealthy(member: Member): boolean {
    const { scheduler, members } = this.#world;
    const leader = this.#world.leader();
    const log = leader?.node?.replica.log;
    if (!leader || !log || log.status().appliedIndex < log.status().lastIndex) return false;
    const sinceMs = this.#termSinceMs.get(log.leaderTerm) ?? scheduler.nowMs;
    this.#termSinceMs.set(log.leaderTerm, sinceMs);
    const isSteady = (one: Member): boolean =>
      (one.process?.awakeMs ?? 0) > healthyMs &&
      (one === leader ||
        (log.otherMemberIds().includes(one.id) && this.#connections.steadyMs(leader.id, one.id) > healthyMs));
    const hasFollower = members().some((one) => one !== leader && isSteady(one));
    return scheduler.nowMs - sinceMs > healthyMs && isSteady(leader) && isSteady(member) && hasFollower;
  }

  #fail({ node }: Subscription, what: string): void {
    this.#world.fail(new Violation('messages', `a subscriber on node ${node.id} ${what}`));
  }
}

function encode(words: readonly string[]): Uint8Array {
  return encodeRespReply(
    words.map((word) => Buffer.from(word)),
    2,
  );
}
