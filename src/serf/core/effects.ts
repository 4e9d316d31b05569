import type { Alive, Endpoint, QueryMessage, SwimMessage } from './message.ts';
import type { MemberEvent } from './roster.ts';

/** A datagram to send. Several messages are sent as a compound. */
export interface Send {
  readonly to: Endpoint;
  readonly messages: readonly SwimMessage[];
  /** Whether to add a checksum: the receiver must support it, and only some kinds of packets have one. */
  readonly checksum: boolean;
}

/** A ping over a stream, in case datagrams get lost. Report success with `streamAck`. */
export interface StreamPing {
  readonly to: Endpoint;
  readonly node: string;
  readonly seqNo: number;
  /** Time limit. Later results are ignored. */
  readonly timeoutMs: number;
}

/** An exchange of complete states with a member. Pass the response to `merge`. */
export interface PushPull {
  readonly to: Endpoint;
  readonly node: string;
  /** Whether the exchange is a join or a reconnection, as opposed to a routine sync. */
  readonly join: boolean;
}

export interface UserEvent {
  readonly name: string;
  readonly payload: Uint8Array;
  /** The event's Lamport time. */
  readonly lTime: number;
  /** Whether a listener may skip all but the newest of several events with this name. */
  readonly coalesce: boolean;
}

/** Events for the application. */
export type SerfEvent =
  | MemberEvent
  | { readonly type: 'user'; readonly event: UserEvent }
  | { readonly type: 'query'; readonly query: QueryMessage; readonly deadlineMs: number }
  | { readonly type: 'query-ack'; readonly lTime: number; readonly id: number; readonly from: string }
  | {
      readonly type: 'query-response';
      readonly lTime: number;
      readonly id: number;
      readonly from: string;
      readonly payload: Uint8Array;
    }
  | { readonly type: 'query-done'; readonly lTime: number; readonly id: number }
  /** Two members use the same name. `mine` is true if it is the name of this member. */
  | {
      readonly type: 'conflict';
      readonly name: string;
      readonly mine: boolean;
      readonly existing: Endpoint;
      readonly other: Alive;
      /** The tags of the other member. */
      readonly tags: ReadonlyMap<string, string>;
    }
  /** A later instance of this member has taken over its name. */
  | { readonly type: 'replaced'; readonly by: Endpoint }
  /** This member has finished leaving and can be closed. */
  | { readonly type: 'left' };

/** The I/O and events that the core asks its caller to carry out. Each list is in order. */
export interface Effects {
  readonly sends: readonly Send[];
  readonly streamPings: readonly StreamPing[];
  readonly pushPulls: readonly PushPull[];
  readonly events: readonly SerfEvent[];
}

/** Collects the effects produced by the core's components. */
export class EffectSink {
  readonly #sends: Send[] = [];
  readonly #streamPings: StreamPing[] = [];
  readonly #pushPulls: PushPull[] = [];
  readonly #events: SerfEvent[] = [];

  send(to: Endpoint, messages: readonly SwimMessage[], checksum: boolean): void {
    this.#sends.push({ to, messages, checksum });
  }

  streamPing(ping: StreamPing): void {
    this.#streamPings.push(ping);
  }

  pushPull(exchange: PushPull): void {
    this.#pushPulls.push(exchange);
  }

  event(event: SerfEvent): void {
    this.#events.push(event);
  }

  get isEmpty(): boolean {
    return (
      this.#sends.length === 0 &&
      this.#events.length === 0 &&
      this.#streamPings.length === 0 &&
      this.#pushPulls.length === 0
    );
  }

  take(): Effects {
    return {
      sends: drain(this.#sends),
      streamPings: drain(this.#streamPings),
      pushPulls: drain(this.#pushPulls),
      events: drain(this.#events),
    };
  }
}

const none: readonly never[] = [];

/** Removes and returns all items. Most lists are empty, so that case allocates nothing. */
function drain<Item>(items: Item[]): readonly Item[] {
  return items.length === 0 ? none : items.splice(0);
}
