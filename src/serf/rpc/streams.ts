import type { UserEvent } from '../core/effects.ts';
import type { Member } from '../core/roster.ts';
import type { Serf, SerfEvents } from '../node.ts';
import type { IncomingQuery } from '../query.ts';
import type { MsgpackWriter } from '../wire/msgpack.ts';
import type { QueryRegistry } from './query-registry.ts';
import { writeMembers, writeQuery, writeUserEvent } from './reply.ts';

/** A subscription that sends messages to an RPC client until it is stopped. */
export interface RpcStream {
  stop(): void;
}

const memberEvents = ['member-join', 'member-leave', 'member-failed', 'member-update', 'member-reap'] as const;

/**
 * Sends the events that a client has requested: `*`, `member-join`, `user`, `user:NAME`, `query`, `query:NAME`,
 * separated by commas.
 */
export class EventStream implements RpcStream {
  readonly #subscriptions: Subscriptions;

  /** `send` is called for each event, with a function that appends the event's body to a reply header. */
  constructor(
    serf: Serf,
    types: string,
    queries: QueryRegistry,
    send: (write: (out: MsgpackWriter) => MsgpackWriter) => void,
  ) {
    this.#subscriptions = new Subscriptions(serf);
    const eventFilters = types.split(',').map((type) => type.trim());
    const isWanted = (kind: string, name?: string): boolean =>
      eventFilters.some((type) => type === '*' || type === kind || (name !== undefined && type === `${kind}:${name}`));
    for (const kind of memberEvents)
      if (isWanted(kind))
        this.#subscriptions.add(kind, (member: Member) =>
          send((out) => writeMembers(out.map(2).text('Event').text(kind).text('Members'), [member])),
        );
    this.#subscriptions.add('user', (event: UserEvent) => {
      if (isWanted('user', event.name)) send((out) => writeUserEvent(out, event));
    });
    this.#subscriptions.add('query', (query: IncomingQuery) => {
      if (isWanted('query', query.name)) send((out) => writeQuery(out, queries.register(query), query));
    });
  }

  stop(): void {
    this.#subscriptions.end();
  }
}

/** Sends a log line for each pool event, as a Serf agent does. */
export class LogStream implements RpcStream {
  readonly #subscriptions: Subscriptions;

  constructor(serf: Serf, send: (line: string) => void) {
    this.#subscriptions = new Subscriptions(serf);
    const log = (text: string): void => send(`${new Date().toISOString()} [INFO] serf: ${text}`);
    for (const kind of memberEvents)
      this.#subscriptions.add(kind, ({ name, address }: Member) => log(`${kind}: ${name} ${address}`));
    this.#subscriptions.add('user', (event: UserEvent) => log(`user event: ${event.name}`));
    this.#subscriptions.add('query', (query: IncomingQuery) => log(`query: ${query.name} from ${query.from}`));
  }

  stop(): void {
    this.#subscriptions.end();
  }
}

/** Listeners that are removed together. */
class Subscriptions {
  readonly #serf: Serf;
  readonly #unsubscribers: (() => void)[] = [];

  constructor(serf: Serf) {
    this.#serf = serf;
  }

  add<Kind extends keyof SerfEvents>(kind: Kind, listener: (value: SerfEvents[Kind][0]) => void): void {
    const call = (...values: unknown[]): void => listener(values[0] as SerfEvents[Kind][0]);
    // TypeScript cannot match a generic event name to its listener type, so cast it to one concrete name.
    this.#serf.on(kind as string as 'user', call);
    this.#unsubscribers.push(() => this.#serf.off(kind as string as 'user', call));
  }

  end(): void {
    for (const unsubscribe of this.#unsubscribers.splice(0)) unsubscribe();
  }
}
