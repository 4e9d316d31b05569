import { redactKey, show } from '#base';
import { spaceLimitError } from '../core/store/spaces.ts';
import { CacheError } from '../errors.ts';
import { FillLeases } from '../fill/fill-leases.ts';
import { decodeLease, tierLeasePrefix } from '../fill/lease.ts';
import { Loader } from '../fill/loader.ts';
import type { RefreshTarget } from '../fill/retries.ts';
import { Activities } from '../locks/activities.ts';
import { PeerWatch } from '../locks/peer-watch.ts';
import { decodeWait, encodeWait } from '../locks/wait-message.ts';
import { DeadlockDetector } from '../locks/waits.ts';
import { Replica } from '../replica/replica.ts';
import { Tier } from '../tier/tier.ts';
import { inMicrotask } from '../time/turn.ts';
import { Coordinator } from '../update/coordinator.ts';
import { decodeUpdate } from '../update/message.ts';
import { Updates } from '../update/updates.ts';
import type { Host } from './host.ts';

/** The first byte of a message determines its subject: replication below 32, then leases, updates and waits. */
const firstLeaseType = 32;
const firstUpdateType = 48;
const firstWaitType = 64;

/** Creates and connects a node's components, and routes messages to them. */
export class Parts {
  readonly replica: Replica;
  readonly loader: Loader;
  readonly tier: Tier | undefined;
  readonly coordinator: Coordinator;
  readonly updates: Updates;
  readonly watch: PeerWatch;
  readonly #host: Host;
  readonly #leases: FillLeases;
  readonly #activities = new Activities();
  readonly #waits: DeadlockDetector;

  constructor(host: Host) {
    const { options, network, peerId: node } = host;
    const { clock, store: tierStore } = options;
    this.#host = host;
    this.tier = tierStore && new Tier(host, tierStore, () => this.#leases);
    const { tier } = this;
    this.replica = this.#createReplica();
    const { replicator, store } = this.replica;
    this.watch = new PeerWatch({
      clock,
      // Reporting a connection makes the replicator send a request that the peer replies to immediately.
      ping: (peer) => host.run(() => replicator.connected(peer)),
      onSilent: (peer) => network.reportSilent(peer),
    });
    const send = (to: string, bytes: Uint8Array, isUrgent?: boolean): void => network.send(to, bytes, isUrgent);
    const expiredOf = (spaceName: string, key: string): RefreshTarget => this.#refreshTargetOf(spaceName, key);
    this.#leases = new FillLeases({
      node,
      clock,
      watch: this.watch,
      send,
      expiredOf,
      // A node that is still syncing must not serve values to peers, because they may have been deleted.
      recordOf: (space, key) =>
        replicator.isSyncing || space.startsWith(tierLeasePrefix) ? undefined : store.recordOf(store.space(space), key),
      mergeRecord: (record) => replicator.mergeOutOfSequence(record),
    });
    this.#waits = new DeadlockDetector({
      node,
      send: (to, message) => send(to, encodeWait(message)),
      holderOf: ({ isFill, space, key }) => (isFill ? this.#leases : this.coordinator).holderOf(space, key),
    });
    const sharedDependencies = { host, activities: this.#activities, waits: this.#waits };
    this.loader = new Loader({ ...sharedDependencies, tier, clock, leases: this.#leases, expiredOf });
    this.coordinator = new Coordinator({ host, tier, watch: this.watch, loader: this.loader });
    this.updates = new Updates({ ...sharedDependencies, coordinator: this.coordinator, loader: this.loader });
  }

  /** Routes a peer's message to the responsible component. Throws a `BytesError` if it is invalid. */
  step(from: string, bytes: Uint8Array): void {
    const host = this.#host;
    const type = bytes[0] ?? 0;
    if (type >= firstWaitType) {
      const message = decodeWait(bytes);
      host.run(() => this.#waits.step(message));
    } else if (type >= firstUpdateType) {
      const message = decodeUpdate(bytes);
      // A closed coordinator must still reject requests, but `run` does nothing once the data has been freed.
      if (host.isClosed) this.coordinator.step(from, message);
      else host.run(() => this.coordinator.step(from, message));
    } else if (type >= firstLeaseType) {
      const message = decodeLease(bytes);
      host.run(() => this.#leases.step(from, message));
    } else host.run(() => this.replica.replicator.step(from, bytes));
  }

  /** Reports the live members other than this node. */
  setPeers(ids: readonly string[]): void {
    for (const part of [this.replica.replicator, this.watch, this.#leases, this.coordinator]) part.setPeers(ids);
  }

  /** Ends all fills, updates and locks. */
  close(): void {
    this.loader.close();
    this.#activities.close(new CacheError('closed', 'the cache was closed'));
    this.coordinator.close();
    this.#leases.close();
  }

  #createReplica(): Replica {
    const host = this.#host;
    const { options, events, reporter, network, peerId: node } = host;
    const { tier } = this;
    return new Replica({
      ...options,
      node,
      incarnation: host.incarnation,
      logBytes: options.historyBytes,
      isShared: network.isShared,
      now: host.now,
      onReceive: tier && ((record) => tier.received(record)),
      // `change` is undefined for a local write.
      onSet: (namespace, key, change) => {
        if (change !== undefined) this.#leases.onValueStored(namespace, key);
        if (events.listenerCount('set') > 0) events.note('set', { namespace, key, isLocal: change === undefined });
      },
      onRemove: (namespace, key, reason, cause) => {
        if (events.listenerCount(reason) === 0) return;
        if (reason === 'evict') events.note(reason, { namespace, key, reason: cause! });
        else events.note(reason, { namespace, key });
      },
      onWrite: tier && ((change) => tier.write(change)),
      onUnreadable: (namespace, key, cause) => {
        const message = `this node cannot decode the value of ${show(redactKey(key))} from another node, which may be running different code: ${cause.message}. The key is treated as missing on this node`;
        reporter.report(new CacheError('unreadable', message, { cause }), { namespace, key });
      },
      onTooLarge: (namespace, key, bytes) => {
        const message = `the value of ${show(redactKey(key))} needs ${bytes} bytes of memory and would evict everything else, so this node did not store it. Increase maxBytes for the cache or namespace, or store a smaller value`;
        // Listeners must not run during the write.
        inMicrotask(() => reporter.report(new CacheError('too-large', message), { namespace, key }));
      },
      onSpaceLimit: (namespace, key) =>
        inMicrotask(() => reporter.report(spaceLimitError(namespace), { namespace, key })),
      onEvict: tier && ((space, key, record) => tier.evicting(space, key, record)),
      // A mark is the record of a cleared namespace, or of an invalidated tag or prefix.
      onMark: (change) => {
        this.loader.invalidated();
        tier?.mark(change, change.origin === this.replica.replicator.origin);
      },
    });
  }

  /**
   * Identifies the value, possibly expired, that a fill would replace, by its stamp (the cluster time of its write).
   * The stamp is 0 if this node has no value.
   */
  #refreshTargetOf(spaceName: string, key: string): RefreshTarget {
    const { store } = this.replica;
    const slot = store.entries.find(store.space(spaceName), key);
    return slot < 0
      ? { stamp: 0, graceMs: 0 }
      : { stamp: store.entries.stampAt(slot), graceMs: store.entries.extraAt(slot).graceMs };
  }
}
