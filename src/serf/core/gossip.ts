import { claimTransmitLimit, supportsChecksum } from './claims.ts';
import {
  checksumBytes,
  compoundHeaderBytes,
  compoundPartBytes,
  maxCompoundParts,
  type SwimContext,
} from './context.ts';
import { isUp, type NodeRecord } from './members.ts';
import { type Endpoint, NodeState, type SwimMessage } from './message.ts';

/** Limits the burst of packets that `sendToPeers` causes in a large pool. */
const maxDirectReceivers = 128;

/**
 * Sends queued messages to a few random members at each gossip interval, and adds them to every ping and ack (SWIM
 * §4.1). At longer intervals, exchanges the complete table with one member (push/pull), which repairs lost gossip.
 */
export class Gossip {
  readonly #context: SwimContext;
  readonly #isGossipTarget: (record: NodeRecord) => boolean;
  #isStopped = false;
  #isScheduled = false;
  #nextRoundAtMs: number;

  constructor(context: SwimContext) {
    this.#context = context;
    const { self, timing, nowMs, random } = context;
    this.#nextRoundAtMs = nowMs + random.next() * timing.gossipIntervalMs;
    // A member that was declared dead needs gossip to refute that. Members that have just left are included while this
    // member leaves, because if all leave at the same time, nobody else can receive its leave.
    const mayStillReceive = ({ state }: NodeRecord): boolean =>
      state === NodeState.dead || (state === NodeState.left && context.isDeparting);
    this.#isGossipTarget = (record) =>
      record !== self &&
      (isUp(record) || (mayStillReceive(record) && context.nowMs - record.stateChangeMs < timing.gossipToTheDeadMs));
  }

  /**
   * Starts the periodic push/pull. The first delay is random, so that members that start together do not send at the
   * same time.
   */
  start(): void {
    const { timers, random, timing, nowMs } = this.#context;
    timers.at(nowMs + random.next() * timing.pushPullIntervalMs, () => this.#pushPull());
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Sends a message, and fills the rest of the packet with queued ones. */
  sendDirect(to: Endpoint, message: SwimMessage): void {
    const { codec, effects } = this.#context;
    const messages: SwimMessage[] = [message];
    if (this.#hasQueued) {
      const budget = this.#budgetBytes - compoundPartBytes - codec.sizeOf(message);
      this.#fillPacket(messages, budget);
    }
    const hasChecksum = false;
    effects.send(to, messages, hasChecksum);
  }

  /** Sends only this message to all other members that are up, or to a random subset of a large pool. */
  sendToPeers(message: SwimMessage): void {
    const { self, table, effects } = this.#context;
    for (const record of table.sample(maxDirectReceivers, (other) => other !== self && isUp(other)))
      effects.send(record, [message], supportsChecksum(record));
  }

  /** Space for messages in a packet. Serf agents do not count the checksum, so they sometimes send 1405 bytes. */
  get #budgetBytes(): number {
    return this.#context.timing.packetBytes - this.#context.packetOverheadBytes() - checksumBytes - compoundHeaderBytes;
  }

  get #hasQueued(): boolean {
    return this.#context.queue.length > 0 || this.#context.delegate.hasBroadcasts;
  }

  /**
   * Schedules the next gossip round. Call it whenever messages may have been queued. With an empty queue, no timer
   * wakes the process.
   */
  scheduleRound(): void {
    // A member without peers keeps its messages queued.
    if (this.#isScheduled || this.#isStopped || !this.#hasQueued || this.#context.table.size === 1) return;
    this.#isScheduled = true;
    const { timers, timing, nowMs } = this.#context;
    // Skip the rounds that passed while the queue was empty, keeping to the original schedule.
    const skippedRounds = Math.ceil(Math.max(0, nowMs - this.#nextRoundAtMs) / timing.gossipIntervalMs);
    this.#nextRoundAtMs += skippedRounds * timing.gossipIntervalMs;
    timers.at(this.#nextRoundAtMs, () => this.#runRound());
  }

  #runRound(): void {
    this.#isScheduled = false;
    if (this.#isStopped) return;
    const { timing, table, effects } = this.#context;
    this.#nextRoundAtMs += timing.gossipIntervalMs;
    for (const record of table.sample(timing.gossipNodes, this.#isGossipTarget)) {
      const messages: SwimMessage[] = [];
      this.#fillPacket(messages, this.#budgetBytes);
      if (messages.length === 0) return;
      effects.send(record, messages, supportsChecksum(record));
    }
  }

  /**
   * Moves queued messages into a packet. Claims about members (alive, suspect or dead) come first. The delegate's
   * broadcasts, such as Serf's events and queries, use the remaining space.
   */
  #fillPacket(into: SwimMessage[], budgetBytes: number): void {
    const { queue, delegate } = this.#context;
    const usedBytes = queue.take(
      into,
      budgetBytes,
      compoundPartBytes,
      claimTransmitLimit(this.#context),
      maxCompoundParts,
    );
    if (delegate.hasBroadcasts)
      delegate.takeBroadcasts(into, budgetBytes - usedBytes, compoundPartBytes, maxCompoundParts);
  }

  #pushPull(): void {
    if (this.#isStopped) return;
    const { timers, timing, nowMs, table, self, effects } = this.#context;
    timers.at(nowMs + timing.pushPullIntervalMs * pushPullScale(table.size), () => this.#pushPull());
    const [partner] = table.sample(1, (record) => record !== self && record.state === NodeState.alive);
    if (partner !== undefined) effects.pushPull({ to: endpointOf(partner), node: partner.name, join: false });
  }
}

/** Factor for the push/pull interval in pools of more than 32 members: `ceil(log2 n - log2 32) + 1`. */
export function pushPullScale(nodeCount: number): number {
  return nodeCount <= 32 ? 1 : Math.ceil(Math.log2(nodeCount) - Math.log2(32)) + 1;
}

/** Copies the address, because the record may change before the effect is processed. */
export function endpointOf(record: Endpoint): Endpoint {
  return { addr: record.addr, port: record.port };
}
