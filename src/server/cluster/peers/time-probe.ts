import { ByteReader, ByteWriter } from '#base';
import type { LogTime } from '../../log/log-time.ts';
import type { TimeSource } from '../../log/waking-clock.ts';
import { ForwardFrame, type FrameSender } from './forwarder.ts';

/*
 * The frames of a time probe. The response echoes the number of its request.
 *
 *   request    number:varint
 *   response   number:varint | logMs:varint      (0 if the node does not know log time)
 */

/** A probe is sent if an entry's timestamp is more than this many milliseconds behind this node's log time. */
const maxBehindMs = 250;
/** Minimum time between two probes, in milliseconds. */
const intervalMs = 1_000;

export interface TimeProbeContext {
  readonly links: FrameSender;
  readonly log: { readonly isLeader: boolean; leader(): number };
  readonly time: LogTime;
  readonly clock: TimeSource;
}

/**
 * Determines why an entry's timestamp is behind this follower's log time: either the entry was applied late, or a clock
 * is wrong. A round trip to the leader distinguishes the two (docs/design/log.md#log-time). With accurate clocks and
 * short delays, no probes are sent.
 */
export class TimeProbe {
  readonly #context: TimeProbeContext;
  #lastProbeNumber = 0;
  #sentAtMs = Number.NEGATIVE_INFINITY;

  constructor(context: TimeProbeContext) {
    this.#context = context;
  }

  /** Sends a probe if the timestamp is too old. Call this for each applied entry, after `LogTime.observe`. */
  check(stampMs: number): void {
    const { links, log, time, clock } = this.#context;
    const leader = log.leader();
    if (leader === 0 || log.isLeader || time.nowMs() - stampMs <= maxBehindMs) return;
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#sentAtMs < intervalMs) return;
    this.#sentAtMs = nowMs;
    links.sendFrame(leader, ForwardFrame.timeRequest, new ByteWriter(8).varint(++this.#lastProbeNumber).finish());
  }

  /** Returns the response to a probe. Throws a `BytesError` if the request is malformed. */
  handleRequest(request: Uint8Array): Uint8Array {
    const probeNumber = new ByteReader(request).varint();
    return new ByteWriter(16).varint(probeNumber).varint(this.#context.time.knownMs()).finish();
  }

  /** Corrects log time from the leader's response. Throws a `BytesError` if the response is malformed. */
  receive(from: number, response: Uint8Array): void {
    const { log, time, clock } = this.#context;
    const reader = new ByteReader(response);
    const probeNumber = reader.varint();
    const logMs = reader.varint();
    if (probeNumber === this.#lastProbeNumber && from === log.leader() && logMs > 0)
      time.correct(logMs, clock.monotonicMs() - this.#sentAtMs);
  }
}
