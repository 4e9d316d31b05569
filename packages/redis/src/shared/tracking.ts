import { hostLimits, QueueSet, TextMap, TextSet } from '@dcache/base';
import {
  type Command,
  CommandType,
  keyWithoutDatabase,
  type Reply,
  RespPush,
  type RespReply,
  type RespVersion,
} from '@dcache/protocol/commands';
import type { Change } from '@dcache/state';
import { nameOf } from '@dcache/state';
import type { RespCache } from '../node/cache.js';
import type { Subscriber } from './subscriptions.js';

/** The memory limit for tracked keys. When it is exceeded, the oldest keys are invalidated. */
const maxTableBytes = hostLimits().tables.trackingBytes;
const keyOverheadBytes = 250;
/** The estimated memory for each of a key's readers after the first. */
const extraReaderBytes = 16;
/** Maximum number of a client's own writes whose changes have not arrived here yet. */
const maxOwnRevisions = 10_000;
/** The channel on which RESP2 clients receive invalidations. */
const invalidationChannel = '__redis__:invalidate';

/** The options of CLIENT TRACKING. */
export interface TrackingOptions {
  readonly isBroadcast: boolean;
  readonly isNoLoop: boolean;
  /** Which reads are tracked: all, those after CACHING YES, or all but those after CACHING NO. */
  readonly reads: 'all' | 'optin' | 'optout';
  /** The ID of the client that invalidations are redirected to, or 0 for none. */
  readonly redirect: number;
  /** The key prefixes for BCAST mode, as sorted Latin-1 strings. An empty prefix matches all keys. */
  readonly prefixes: readonly string[];
}

/** An invalidation, which NOLOOP may hold back until it is known whether the client itself caused it. */
interface Invalidation {
  /** The changed key, or undefined for all keys. */
  readonly name: string | undefined;
  /** The revision of the write, or 0 if no client's write caused the invalidation. */
  readonly revision: number;
  /** The matching prefix, in BCAST mode. */
  readonly prefix?: string;
}

export interface ClientTracking extends TrackingOptions {
  /** The argument of CLIENT CACHING for the next command. */
  caching: 'yes' | 'no' | undefined;
  /** For NOLOOP: the number of the client's writes that have no reply yet. */
  writesInFlight: number;
  /** For NOLOOP: the invalidations that arrived while writes were in flight. */
  heldInvalidations: Invalidation[];
  /** For NOLOOP: the revisions of the client's own writes, which must not cause invalidations. */
  readonly ownRevisions: QueueSet<number>;
  /** Changed keys by their prefix. Each prefix gets a message at the end of this turn, as in Redis. */
  readonly batches: Map<string, TextSet>;
}

/** A client that can use CLIENT TRACKING. */
export interface TrackedClient extends Subscriber {
  readonly id: number;
  readonly access: string | undefined;
  readonly authorization: string | undefined;
  /** Only `Tracking` may set this. */
  tracking: ClientTracking | undefined;
  readonly writer: { readonly version: RespVersion };
}

/** Notifies clients when keys that they may have cached change, on any node. */
export class Tracking {
  readonly #clients: ReadonlyMap<number, TrackedClient>;
  readonly #cache: Pick<RespCache, 'listen'>;
  #stopListening: () => void = () => {};
  readonly #trackers = new Set<TrackedClient>();
  /** The clients whose `batches` are not empty. */
  readonly #clientsWithBatches = new Set<TrackedClient>();
  /** Maps each key to the IDs of the clients that have read it. */
  readonly #readers = new TextMap<Set<number>>();
  #bytes = 0;
  #readerCount = 0;
  #maxKeys = 1_000_000;

  constructor(clients: ReadonlyMap<number, TrackedClient>, cache: Pick<RespCache, 'listen'>) {
    this.#clients = clients;
    this.#cache = cache;
  }

  /** Maximum number of tracked keys, as in Redis. If it is 0, only the memory limit applies. */
  get maxKeys(): number {
    return this.#maxKeys;
  }

  set maxKeys(count: number) {
    this.#maxKeys = count;
    this.#trim();
  }

  get clientCount(): number {
    return this.#trackers.size;
  }

  get keyCount(): number {
    return this.#readers.size;
  }

  /** The total number of readers across all keys. */
  get readerCount(): number {
    return this.#readerCount;
  }

  /** The number of distinct BCAST prefixes across all clients. */
  get prefixes(): number {
    return new Set([...this.#trackers].flatMap(({ tracking }) => tracking!.prefixes)).size;
  }

  start(client: TrackedClient, options: TrackingOptions): void {
    const initialState = {
      caching: undefined,
      writesInFlight: 0,
      heldInvalidations: [],
      ownRevisions: new QueueSet<number>(),
      batches: new Map(),
    };
    client.tracking = { ...initialState, ...client.tracking, ...options };
    this.#trackers.add(client);
    // Start listening only when the first client enables tracking, so that changes cost nothing until then.
    if (this.#trackers.size > 1) return;
    this.#stopListening();
    this.#stopListening = this.#cache.listen((change) => this.#onChange(change));
  }

  stop(client: TrackedClient): void {
    client.tracking = undefined;
    if (!this.#trackers.delete(client) || this.#trackers.size > 0) return;
    this.#stopListening();
    this.#clearReaders();
  }

  #clearReaders(): void {
    this.#readers.clear();
    this.#bytes = 0;
    this.#readerCount = 0;
  }

  /**
   * Returns a function that records the keys that the client's next command reads. Call it at the moment of the read.
   * Undefined if they are not tracked.
   */
  createKeyTracker({ id, tracking }: TrackedClient): ((names: readonly string[]) => void) | undefined {
    const isTracked =
      tracking &&
      !tracking.isBroadcast &&
      (tracking.reads === 'all' || tracking.caching === 'yes' || (tracking.reads === 'optout' && !tracking.caching));
    return isTracked ? (names) => this.#addReader(id, names) : undefined;
  }

  /**
   * Call before a write. With NOLOOP, returns a callback that must receive the write's revisions, so that the client's
   * own changes can be skipped. Those changes may arrive before or after the leader's reply.
   */
  beginWrite(client: TrackedClient): ((revisions: readonly number[]) => void) | undefined {
    const { tracking } = client;
    if (!tracking?.isNoLoop) return undefined;
    tracking.writesInFlight++;
    return (revisions) => {
      for (const revision of revisions) tracking.ownRevisions.add(revision);
      tracking.ownRevisions.trim(maxOwnRevisions);
      if (--tracking.writesInFlight > 0) return;
      const { heldInvalidations } = tracking;
      tracking.heldInvalidations = [];
      for (const invalidation of heldInvalidations) this.#notify(client, invalidation);
    };
  }

  #addReader(id: number, names: readonly string[]): void {
    for (const name of names) {
      const readers = this.#readers.get(name);
      if (readers) {
        if (readers.has(id)) continue;
        readers.add(id);
        this.#bytes += extraReaderBytes;
        this.#readerCount++;
        continue;
      }
      this.#readers.set(name, new Set([id]));
      this.#bytes += name.length + keyOverheadBytes;
      this.#readerCount++;
    }
    this.#trim();
  }

  /** Invalidates the oldest keys until the table is within its limits. */
  #trim(): void {
    while (this.#bytes > maxTableBytes || (this.#maxKeys > 0 && this.#readers.size > this.#maxKeys)) {
      const oldest = this.#readers.oldestKey();
      if (oldest === undefined) break;
      this.#invalidate({ name: oldest, revision: 0 });
    }
  }

  #onChange({ kind, key, revision: changeRevision }: Change): void {
    // Expiry and eviction never count as a client's own write.
    const revision = kind === 'expired' || kind === 'evicted' ? 0 : changeRevision;
    if (kind === 'clear' || kind === 'replaced') {
      this.#clearReaders();
      for (const client of this.#trackers) this.#notify(client, { name: undefined, revision });
      return;
    }
    const name = nameOf(key);
    const clientKey = nameOf(keyWithoutDatabase(key));
    this.#invalidate({ name, revision });
    for (const client of this.#trackers) {
      const { isBroadcast, prefixes } = client.tracking!;
      const prefix = prefixOf(clientKey, prefixes);
      // As in Redis, the same key in several databases is reported once.
      if (isBroadcast && prefix !== undefined) this.#notify(client, { name: clientKey, revision, prefix });
    }
  }

  #invalidate(change: Invalidation & { readonly name: string }): void {
    const { name } = change;
    const readers = this.#readers.get(name);
    if (!readers) return;
    this.#readers.delete(name);
    this.#bytes -= name.length + keyOverheadBytes + extraReaderBytes * (readers.size - 1);
    this.#readerCount -= readers.size;
    for (const id of readers) {
      const client = this.#clients.get(id);
      if (client?.tracking && !client.tracking.isBroadcast) this.#notify(client, change);
    }
  }

  #notify(client: TrackedClient, change: Invalidation): void {
    const { tracking } = client;
    // With NOLOOP, skip the client's own write, and forget its revision.
    if (!tracking || (change.revision > 0 && tracking.ownRevisions.delete(change.revision))) return;
    if (tracking.writesInFlight > 0) tracking.heldInvalidations.push(change);
    else if (change.name === undefined) this.#send(client, undefined);
    else if (!tracking.isBroadcast) this.#send(client, [change.name]);
    else {
      const { batches } = tracking;
      const { name, prefix = '' } = change;
      if (this.#clientsWithBatches.size === 0) process.nextTick(() => this.sendBatches());
      this.#clientsWithBatches.add(client);
      const batch = batches.get(prefix);
      if (batch) batch.add(name);
      else batches.set(prefix, new TextSet([name]));
    }
  }

  /** Sends the `BCAST` invalidations that have been batched during this turn. */
  sendBatches(): void {
    for (const client of this.#clientsWithBatches) {
      this.#clientsWithBatches.delete(client);
      if (!client.tracking) continue;
      const { batches } = client.tracking;
      for (const prefix of [...batches.keys()].sort())
        if (client.tracking) this.#send(client, [...batches.get(prefix)!]);
      batches.clear();
    }
  }

  /** Invalidates these keys, or all keys if `names` is undefined. */
  #send(client: TrackedClient, names: readonly string[] | undefined): void {
    const { redirect } = client.tracking!;
    const target = redirect === 0 ? client : this.#clients.get(redirect);
    // As in Redis, the message does not contain the database.
    const keys: RespReply = names?.map((name) => keyWithoutDatabase(Buffer.from(name, 'latin1')));
    if (!target || !mayRedirect(client, target)) {
      if (client.writer.version === 3) client.push(new RespPush(['tracking-redir-broken', redirect]));
    } else if (target.writer.version === 3) target.push(new RespPush(['invalidate', keys]));
    else if (redirect !== 0 && target.subscriptions.channel.has(invalidationChannel))
      target.push(new RespPush(['message', invalidationChannel, keys]));
  }
}

/**
 * Whether `client` may redirect invalidations to `target`. For a read-only client, the target must use the same token
 * and subscribe to the invalidation channel. `#send` checks the subscription for RESP2.
 */
export function mayRedirect(client: TrackedClient, target: TrackedClient): boolean {
  if (client.access === 'write' || target === client) return true;
  const acceptsInvalidations = target.writer.version === 2 || target.subscriptions.channel.has(invalidationChannel);
  return acceptsInvalidations && target.authorization === client.authorization;
}

/** Finds a key's prefix by binary search. Prefixes do not overlap, so only the greatest one <= `key` can match. */
function prefixOf(key: string, sortedPrefixes: readonly string[]): string | undefined {
  let low = 0;
  let high = sortedPrefixes.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (sortedPrefixes[middle]! <= key) low = middle + 1;
    else high = middle;
  }
  return low > 0 && key.startsWith(sortedPrefixes[low - 1]!) ? sortedPrefixes[low - 1] : undefined;
}

/** Returns the revisions that a command produced. Its changes have consecutive revisions. */
export function revisionsOf(command: Command, { revision, results }: Reply): readonly number[] {
  if (command.type === CommandType.setMany) return command.sets.map((_, at) => revision - at);
  return (results ?? [{ revision }]).map((result) => result.revision);
}
