import { type Clock, type Logger, realTimers } from '#base';
import type { AddressSelector, ConnectionEnds } from './address-choice.ts';
import type { SerfEvent, StreamPing } from './core/effects.ts';
import type { Endpoint, PushPullState, SwimMessage } from './core/message.ts';
import type { SerfCore } from './core/serf.ts';
import { SerfError } from './errors.ts';
import { describeEndpoint } from './host.ts';
import { PoolGuard, type PoolRule } from './pool-guard.ts';
import type { Transport } from './transport.ts';
import { type CachingCodec, encodeMessage } from './wire/codec.ts';
import { WireError } from './wire/msgpack.ts';
import { decodePacket, encodePacket, type PacketOptions } from './wire/packet.ts';
import { encodePushPull } from './wire/push-pull.ts';
import type { StreamMessage } from './wire/stream.ts';

export interface DriverSetup extends PacketOptions {
  readonly core: SerfCore;
  readonly codec: CachingCodec;
  readonly transport: Transport;
  /** Undefined if this member's address was configured explicitly. */
  readonly addressSelector: AddressSelector | undefined;
  /**
   * Decides whether a node belongs to this pool, which is the group of members that gossip with each other. If
   * undefined, every node is accepted.
   */
  readonly poolRule: PoolRule | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly compress: boolean;
  readonly streamTimeoutMs: number;
  readonly onEvent: (event: SerfEvent) => void;
}

interface PushPullOptions {
  /** Applies the pool rule, if there is one, before this member reveals its state. */
  readonly checksPool?: boolean | undefined;
  /** Timeout for each exchange. Default: twice `streamTimeoutMs`. */
  readonly timeoutMs?: number | undefined;
  /** Called when the peer has accepted a connection. */
  readonly onConnect?: (() => void) | undefined;
  /** Whether to skip user events that predate the exchange. Default false. */
  readonly ignoreOldEvents?: boolean;
  readonly signal?: AbortSignal | undefined;
  /** Called when the response has arrived, before it is merged. */
  readonly onResponse?: () => void;
}

export interface DriverCounters {
  packetsIn: number;
  packetsOut: number;
  packetFaults: number;
  streamsIn: number;
  streamsOut: number;
  streamFaults: number;
  pushPulls: number;
}

/** If a timer is late by more than this, there may be unread packets. */
const pauseThresholdMs = 50;
/** Timeout for pinging a member that uses this member's name, in milliseconds. */
const conflictPingTimeoutMs = 1_000;
/** If one event loop turn delivers at least this many datagrams, more may be waiting: libuv limits reads per turn. */
const datagramsPerTurn = 16;
/** Limits the extra turns spent reading after a pause, so that a flood of packets cannot postpone the tick forever. */
const maxDrainTurns = 64;
/** The longest delay that `setTimeout` supports. */
const maxTimerDelayMs = 0x7fff_ffff;

/**
 * Connects the pure core to the network and the clock. It passes received messages and timer ticks to the core, and
 * carries out the core's effects: packets, events, pings over TCP streams, and push/pulls, in which two members
 * exchange their complete state. Everything runs on the event loop.
 *
 * It also keeps out the nodes of other pools (`PoolGuard`), and corrects a guessed address (`AddressSelector`).
 */
export class Driver {
  readonly #setup: DriverSetup;
  readonly #poolGuard: PoolGuard | undefined;
  readonly counters: DriverCounters = {
    packetsIn: 0,
    packetsOut: 0,
    packetFaults: 0,
    streamsIn: 0,
    streamsOut: 0,
    streamFaults: 0,
    pushPulls: 0,
  };
  #cancelTimer: (() => void) | undefined;
  /** Monotonic deadline for which the timer was set, including any allowed delay. */
  #timerAtMs = Number.POSITIVE_INFINITY;
  /** Re-entrancy guard: only the outermost `run` call processes effects. */
  #isInsideRun = false;
  #isStopped = false;

  constructor(setup: DriverSetup) {
    this.#setup = setup;
    this.#poolGuard =
      setup.poolRule &&
      new PoolGuard(setup.core, setup.poolRule, (to) => this.#backgroundPushPull(to, /* isJoin */ true));
  }

  get nowMs(): number {
    return this.#setup.clock.monotonicMs();
  }

  /** Calls the core, processes the effects, and sets the timer. */
  run<Result>(action: (core: SerfCore, nowMs: number) => Result): Result {
    // A listener may call the node again. The outer call then processes those effects too, in order.
    const isOutermostCall = !this.#isInsideRun;
    this.#isInsideRun = true;
    try {
      return action(this.#setup.core, this.nowMs);
    } finally {
      if (isOutermostCall) {
        if (!this.#isStopped) this.#processEffects();
        this.#isInsideRun = false;
      }
    }
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer?.();
  }

  onPacket(from: Endpoint, bytes: Uint8Array): void {
    if (this.#isStopped) return;
    this.counters.packetsIn++;
    try {
      const { messages, faults } = decodePacket(bytes, this.#setup);
      for (const fault of faults) this.onFault('packet', fault, from);
      this.run((core, nowMs) => {
        for (const message of messages) {
          const isBlocked = message.type === 'alive' && this.#poolGuard?.screenClaim(message) === false;
          if (!isBlocked) core.step(nowMs, from, message);
        }
      });
    } catch (error) {
      this.onFault('packet', error as Error, from);
      // Any host can send packets. An unexpected error is a bug, but must not stop the process.
      if (!(error instanceof WireError)) this.#setup.logger.error({ err: error }, 'failed to handle a packet');
    }
  }

  /** Responds to a message on a stream. Throws a `WireError`, whose message is sent to the peer. */
  onStream(message: StreamMessage, ends: ConnectionEnds): Uint8Array | undefined {
    if (this.#isStopped) return undefined;
    this.counters.streamsIn++;
    const { core } = this.#setup;
    switch (message.type) {
      case 'push-pull': {
        // The response contains the state before the merge, as in memberlist.
        const reply = this.#updateAddressAndEncodeState(ends, message.state.join);
        this.#merge(message.state, /* ignoreOldEvents */ false);
        return reply;
      }
      case 'ping':
        if (message.node !== '' && message.node !== core.self.name) {
          this.#setup.logger.warn({ node: message.node }, 'received a stream ping for another member');
          return undefined;
        }
        return encodeMessage({ type: 'ack', seqNo: message.seqNo });
      case 'user':
        // The core does not use the sender's address for user messages, so pass a placeholder.
        this.run((core, nowMs) => core.step(nowMs, { addr: new Uint8Array(4), port: 0 }, message));
        return undefined;
      default:
        throw new WireError(`unexpected ${message.type} message at the start of a stream`);
    }
  }

  /** Counts and logs a packet or stream that could not be processed. */
  onFault(channel: 'packet' | 'stream', error: Error, from?: Endpoint): void {
    if (channel === 'packet') this.counters.packetFaults++;
    else this.counters.streamFaults++;
    const peer = from === undefined ? {} : { from: describeEndpoint(from) };
    this.#setup.logger.debug({ ...peer, error: error.message }, `dropped a ${channel}`);
  }

  /** Exchanges the complete state with a member. `isJoin` is false for periodic syncs. Rejects with a `SerfError`. */
  async pushPull(to: Endpoint, isJoin: boolean, options: PushPullOptions = {}): Promise<void> {
    const { ignoreOldEvents = false, signal, onResponse, onConnect, timeoutMs } = options;
    const { transport, streamTimeoutMs, addressSelector } = this.#setup;
    if (options.checksPool && this.#poolGuard) await this.#checkPool(this.#poolGuard, to, options);
    this.counters.streamsOut++;
    let isSent = false;
    const buildRequest = (ends: ConnectionEnds): Uint8Array => {
      const state = this.#updateAddressAndEncodeState(ends, isJoin);
      isSent = true;
      onConnect?.();
      // The request contains this member's address, which must not change until the exchange ends.
      if (addressSelector) addressSelector.pendingExchanges++;
      return state;
    };
    const response = await transport
      .exchange(to, buildRequest, timeoutMs ?? 2 * streamTimeoutMs, signal)
      .finally(() => {
        if (isSent && addressSelector) addressSelector.pendingExchanges--;
      });
    if (response.type !== 'push-pull')
      throw new SerfError('protocol', `${describeEndpoint(to)} responded to a push/pull with ${response.type}`);
    if (this.#isStopped) throw new SerfError('not-running', 'the node has stopped');
    this.counters.pushPulls++;
    this.#merge(response.state, ignoreOldEvents, onResponse);
  }

  /**
   * Throws if the node at `to` belongs to another pool, after marking the members at that address as failed. It reads
   * the node's member list by sending an empty list, so that the node does not learn about this pool.
   */
  async #checkPool(guard: PoolGuard, to: Endpoint, { onConnect, timeoutMs, signal }: PushPullOptions): Promise<void> {
    const { transport, streamTimeoutMs } = this.#setup;
    const buildRequest = (): Uint8Array => {
      onConnect?.();
      return encodePushPull({ join: false, nodes: [] });
    };
    this.counters.streamsOut++;
    const reply = await transport.exchange(to, buildRequest, timeoutMs ?? 2 * streamTimeoutMs, signal);
    if (this.#isStopped) throw new SerfError('not-running', 'the node has stopped');
    if (reply.type === 'push-pull' && guard.acceptsMemberList(to, reply.state.nodes)) return;
    this.run((_, nowMs) => guard.failMembersAt(nowMs, to));
    throw new SerfError('refused', `the node at ${describeEndpoint(to)} belongs to another pool`);
  }

  /** Starts a push/pull that the application did not request. Never rejects. */
  #backgroundPushPull(to: Endpoint, isJoin: boolean): Promise<void> {
    return this.pushPull(to, isJoin, { checksPool: true }).catch((error: Error) =>
      this.#setup.logger.debug({ to: describeEndpoint(to), error: error.message }, 'push/pull failed'),
    );
  }

  /** Encodes this member's state for a push/pull, after using the connection to correct a guessed address. */
  #updateAddressAndEncodeState(ends: ConnectionEnds, isJoin: boolean): Uint8Array {
    const { core, addressSelector, logger } = this.#setup;
    const addr = this.#isStopped ? undefined : addressSelector?.choose(ends);
    if (addr) {
      this.run((_, nowMs) => core.setAddress(nowMs, addr));
      logger.info(
        { address: describeEndpoint(core.endpoint) },
        'advertising the address that this node uses to communicate with another host',
      );
    }
    return encodePushPull(core.localState(isJoin));
  }

  /** Merges a peer's state, calling `onResponse` first. Throws if a member uses an incompatible protocol version. */
  #merge(state: PushPullState, ignoreOldEvents: boolean, onResponse?: () => void): void {
    const fault = this.#setup.core.incompatible(state);
    if (fault !== undefined) {
      this.#setup.logger.error({ fault }, 'failed to merge push/pull state');
      throw new SerfError('incompatible', fault);
    }
    onResponse?.();
    this.run((core, nowMs) => core.merge(nowMs, state, ignoreOldEvents));
  }

  /** Carries out the core's effects until there are none left, then sets the timer. */
  #processEffects(): void {
    const { core, codec, transport, onEvent, logger } = this.#setup;
    let listenerFailure: { readonly error: unknown } | undefined;
    while (core.hasEffects && !this.#isStopped) {
      const { sends, streamPings, pushPulls, events } = core.take();
      for (const { to, messages, checksum } of sends) {
        const bytes = messages.map((message: SwimMessage) => codec.bytesOf(message));
        this.counters.packetsOut++;
        transport.send(to, encodePacket(bytes, { ...this.#setup, checksum }));
      }
      for (const ping of streamPings) this.#streamPing(ping);
      for (const { to, node, join } of pushPulls) {
        logger.debug({ node, to: describeEndpoint(to) }, join ? 'trying to reach a failed member' : 'push/pull');
        void this.#backgroundPushPull(to, join);
      }
      for (const event of events) {
        try {
          onEvent(event);
        } catch (error) {
          // An error in a listener must not affect the protocol. Process the other effects, then throw it.
          listenerFailure ??= { error };
        }
      }
    }
    // A listener may have stopped the node.
    if (!this.#isStopped) this.#scheduleTick();
    if (listenerFailure !== undefined) {
      const { error } = listenerFailure;
      queueMicrotask(() => {
        throw error;
      });
    }
  }

  /** Pings an address over a stream, and returns whether a member with this name responds there. */
  async isReachable(to: Endpoint, node: string): Promise<boolean> {
    const ping = encodeMessage({ type: 'ping', seqNo: 0, node, ...this.#pingSource() });
    this.counters.streamsOut++;
    return this.#setup.transport.exchange(to, ping, conflictPingTimeoutMs).then(
      ({ type }) => type === 'ack',
      () => false,
    );
  }

  /** Sends a probe's ping over a stream, and reports the ack to the core. */
  #streamPing({ to, node, seqNo, timeoutMs }: StreamPing): void {
    const { transport } = this.#setup;
    const ping = encodeMessage({ type: 'ping', seqNo, node, ...this.#pingSource() });
    this.counters.streamsOut++;
    transport.exchange(to, ping, timeoutMs).then(
      (response) => {
        if (response.type === 'ack' && response.seqNo === seqNo && !this.#isStopped)
          this.run((core, nowMs) => core.streamAck(nowMs, seqNo));
      },
      (error: Error) => this.#setup.logger.debug({ node, error: error.message }, 'stream ping failed'),
    );
  }

  #pingSource(): { source: Endpoint; sourceNode: string } {
    const { name } = this.#setup.core.self;
    const { addr, port } = this.#setup.core.record(name)!;
    return { source: { addr, port }, sourceNode: name };
  }

  /**
   * Sets the timer for the core's next deadline. To save wake-ups, it prefers the clock's shared periodic timer
   * (`beat`).
   */
  #scheduleTick(): void {
    const { core, clock } = this.#setup;
    const { beat } = clock;
    const dueAtMs = core.planTick();
    // If the core tolerates a delay of a whole beat, the tick can wait for the first beat after the deadline.
    const slackMs = beat && core.slackMs >= beat.intervalMs ? beat.intervalMs : 0;
    if (dueAtMs + slackMs === this.#timerAtMs && this.#cancelTimer !== undefined) return;
    this.#cancelTimer?.();
    this.#timerAtMs = dueAtMs + slackMs;
    // Round up to at least 1 ms, because a timer can fire a fraction of a millisecond early.
    const delayMs = Math.min(maxTimerDelayMs, Math.max(1, Math.ceil(dueAtMs - clock.monotonicMs())));
    const tick = (): void => {
      this.#cancelTimer = undefined;
      const lateByMs = this.nowMs - dueAtMs - slackMs;
      if (lateByMs > pauseThresholdMs) this.#drainSocketsThenTick();
      else this.run((core, nowMs) => core.tick(nowMs));
    };
    // Wake at the last shared beat before the deadline. An exact timer follows if necessary, but most deadlines are
    // cancelled before then.
    const maxDelayMs = delayMs + slackMs;
    this.#cancelTimer =
      beat && maxDelayMs > beat.intervalMs
        ? beat.near(maxDelayMs - beat.intervalMs / 2, tick)
        : clock.after(delayMs, tick);
  }

  /**
   * Called after the process was paused. Timers fire before sockets are read. A tick would now suspect members whose
   * responses are still unread, so read the sockets first.
   */
  #drainSocketsThenTick(turn = 0): void {
    const { transport } = this.#setup;
    const receivedBefore = transport.receivedPacketCount;
    realTimers.setImmediate(() => {
      if (this.#isStopped) return;
      if (transport.receivedPacketCount - receivedBefore >= datagramsPerTurn && turn < maxDrainTurns)
        this.#drainSocketsThenTick(turn + 1);
      else this.run((core, nowMs) => core.tick(nowMs));
    });
  }
}
