import type { Caller } from '#base';
import type { UnaryCall } from '#grpc';

/** The `checkedAtMs` of each connection that has been checked after an outage. */
const checkTimes = new WeakMap<object, number>();

/** The client of a gRPC call. A client that cancels a call has always given up on it. */
export class CallCaller implements Caller {
  readonly failsFast: boolean = true;
  readonly #call: Pick<UnaryCall, 'cancelled' | 'connection'>;

  constructor(call: Pick<UnaryCall, 'cancelled' | 'connection'>) {
    this.#call = call;
  }

  get leftAtMs(): number | undefined {
    return this.#call.cancelled ? Number.POSITIVE_INFINITY : undefined;
  }

  get checkedAtMs(): number {
    return checkTimes.get(this.#call.connection) ?? Number.NEGATIVE_INFINITY;
  }

  set checkedAtMs(checkedAtMs: number) {
    checkTimes.set(this.#call.connection, checkedAtMs);
  }
}
