import { containerBytes, settingName } from '@dcache/base';
import { CommandType, checkReply, librariesKey } from '@dcache/protocol/commands';
import { librariesIn, replaceLibraries } from '@dcache/state';
import type { Group } from '../group/group.js';
import { maxDataBytes, segmentBytesFor } from '../log/volume.js';
import type { LocalNode } from '../members/local-node.js';
import { memberTags } from '../members/member-tags.js';
import {
  decide,
  type OptionRecord,
  optionOf,
  recordName,
  settingNames,
  type Values,
} from '../settings/latest-change.js';
import type { NodeContext } from './node-context.js';

const mib = 1_048_576;
/** The default memory limit on a large host. */
const fullDefaultBytes = 1_024 * mib;

type Basis = Pick<NodeContext, 'settings' | 'logger'>;

/** Compares the options of this node with the stored settings, and writes what `decide` asks for (ADR 175). */
export class StoredOptions {
  readonly #basis: Basis;
  readonly #group: Group;
  readonly #localNode: LocalNode;
  /** The options count as a change only once. */
  hasApplied = false;
  #hasRecord = false;
  /** The inputs of the last `apply`. */
  #seen: string | undefined;
  /** The members before a restore. They may stand by, and resume later. */
  formerMembers: readonly string[] = [];

  constructor(basis: Basis, group: Group, localNode: LocalNode) {
    this.#basis = basis;
    this.#group = group;
    this.#localNode = localNode;
  }

  /** The memory limit for a new cluster. A default fits the container and the volume. */
  get maxBytes(): number {
    const { maxBytes, asked } = this.#basis.settings;
    const volumeBytes = this.#localNode.openLog.sizes?.volumeBytes;
    if (asked.maxBytes !== undefined || volumeBytes === undefined) return maxBytes;
    // A file system keeps a part of the volume for itself.
    const fitting = maxDataBytes(0.9 * volumeBytes, segmentBytesFor(volumeBytes));
    return Math.min(maxBytes, mib * Math.max(1, Math.floor(fitting / mib)));
  }

  get #isReduced(): boolean {
    return this.#basis.settings.asked.maxBytes === undefined && this.maxBytes < fullDefaultBytes;
  }

  /** Tells the other nodes which default fits this host. Call it before this node becomes a member. */
  announce(): void {
    if (this.#isReduced) this.#localNode.announceLimit('defaultMib', this.maxBytes / mib);
  }

  /** Whether `apply` has work: after the start, when members change, and when a setting is stored without a record. */
  get isDue(): boolean {
    return this.#inputs() !== this.#seen;
  }

  /** Rejects if the log refuses a write. Then it can be called again. */
  async apply(isRestoring = false): Promise<void> {
    const { followsOptions, backup } = this.#basis.settings;
    const inputs = this.#inputs();
    // Most servers have nothing to record, and do not load the code for it.
    const needsRecord = followsOptions || backup !== undefined || (this.#isReduced && this.#others().length === 0);
    if (needsRecord || this.#group.stateMachine.store.has(librariesKey))
      await this.#reconcile(isRestoring, needsRecord);
    this.hasApplied = true;
    this.#seen = inputs;
  }

  #inputs(): string {
    const revision = this.#hasRecord ? 0 : this.#group.stateMachine.store.peekMeta(librariesKey)?.revision;
    return `${revision ?? 0} ${this.#others()}`;
  }

  #others(): readonly string[] {
    const names = Array.from(this.#group.stateMachine.directory.entries(), ([, { name }]) => name);
    return names.filter((name) => name !== this.#basis.settings.id);
  }

  /** Every member holds all data, so the smallest host decides. */
  #defaultBytes(): number {
    const others = this.#others();
    const members = this.#localNode.serf.members().filter(({ name }) => others.includes(name));
    const limits = members.map(({ tags }) => mib * Number(tags.get(memberTags.defaultMib)));
    if (members.length < others.length) limits.push(this.#group.stateMachine.store.stats().maxBytes);
    return Math.min(this.maxBytes, ...limits.filter((bytes) => bytes >= mib));
  }

  async #reconcile(isRestoring: boolean, needsRecord: boolean): Promise<void> {
    const { FunctionLibraries } = await import('@dcache/redis/thread');
    const { settings, logger } = this.#basis;
    const { stateMachine, router } = this.#group;
    // Past the gate for clients, which is suspended if the lease of the backup expires during the start.
    await router.reader.readStore({ level: 'linearizable' }, () => {});
    const { store, eviction } = stateMachine;
    const revision = store.peekMeta(librariesKey)?.revision;
    const present = FunctionLibraries.decode(librariesIn(store));
    if (!needsRecord && present.settings.size === 0) return;
    const { maxBytes, liveBytes } = store.stats();
    const stored: Values = { ...Object.fromEntries(present.settings), maxmemory: String(maxBytes), eviction };
    const text = present.settings.get(recordName);
    const before = text === undefined ? undefined : (JSON.parse(text) as OptionRecord);
    const own = givenValues(settings);
    // A node with a limit of its own does not know the default for its host.
    if (this.hasApplied && before && own.maxmemory !== undefined) return;
    const { changes, record } = decide({
      node: this.hasApplied ? '' : settings.id,
      others: [...this.#others(), ...this.formerMembers.filter((name) => name !== settings.id)],
      given: (this.hasApplied && before?.options) || own,
      defaults: {
        maxmemory: String(this.#defaultBytes()),
        eviction: settings.eviction,
        'notify-keyspace-events': settings.notifyKeyspaceEvents,
        'latency-monitor-threshold': String(settings.slowRequestMs),
      },
      stored,
      record: before,
      setsLimits: isRestoring || (settings.followsOptions === true && !this.hasApplied),
      isRestoring,
      knownDefaults: [this.maxBytes, fullDefaultBytes, Math.floor(containerBytes() / 4 / mib) * mib].filter(
        (bytes) => bytes <= fullDefaultBytes,
      ),
      usedBytes: liveBytes,
    });
    const { maxmemory, eviction: policy, ...rest } = changes;
    const limits = { maxBytes: Number(maxmemory ?? maxBytes), eviction: policy ?? eviction };
    // An evicting policy must not meet the old limit, and the new limit must not meet a policy that is being replaced.
    const order =
      limits.maxBytes > maxBytes ? (['maxBytes', 'eviction'] as const) : (['eviction', 'maxBytes'] as const);
    for (const only of order)
      if (only === 'eviction' ? policy : maxmemory)
        checkReply(await router.write({ type: CommandType.configure, ...limits, only }));
    // The record is last, so that a node which fails before it repeats the change.
    if (JSON.stringify(record) !== text) {
      const added = Object.entries({ ...rest, [recordName]: JSON.stringify(record) }) as [string, string][];
      const value = new FunctionLibraries(present.all, [...present.settings, ...added]).encode();
      checkReply(await router.write(replaceLibraries(value, revision)));
    }
    this.#hasRecord = true;
    for (const name of settingNames) {
      const value = changes[name];
      if (value !== undefined) logger.info({ before: stored[name] }, `has set ${name} of the cluster to "${value}"`);
      else if (!this.hasApplied) this.#reportOverride(name, own[name], stored[name], isRestoring);
    }
    if (!before && !this.hasApplied && !own.maxmemory && limits.maxBytes < this.#defaultBytes())
      logger.warn(
        {},
        `the stored memory limit of ${maxBytes} bytes is below the default for this host; CONFIG SET maxmemory raises it`,
      );
  }

  #reportOverride(
    name: keyof Values,
    given: string | undefined,
    stored: string | undefined,
    isRestoring: boolean,
  ): void {
    const { settings, logger } = this.#basis;
    if (given === undefined || stored === undefined || given === stored) return;
    // `FoundingBounds` reports the limits of a server.
    if ((name === 'maxmemory' || name === 'eviction') && !settings.followsOptions && !isRestoring) return;
    const remedy = 'the latest change wins, so change the option or use CONFIG SET';
    logger.warn(
      {},
      `the stored setting ${name} "${stored}" overrides ${settingName(optionOf[name])} "${given}"; ${remedy}`,
    );
  }
}

function givenValues({ asked, notifyKeyspaceEvents }: Basis['settings']): Values {
  return {
    eviction: asked.eviction,
    maxmemory: asked.maxBytes?.toString(),
    'notify-keyspace-events': notifyKeyspaceEvents || undefined,
    'latency-monitor-threshold': asked.slowRequestMs?.toString(),
  };
}
