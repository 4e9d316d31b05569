import { containerBytes, settingName } from '#base';
import { CommandType, type ConfigureCommand, checkReply, librariesKey } from '#protocol/commands';
import { librariesIn, replaceLibrariesCommand } from '#state';
import type { CapacityContext } from './capacity-context.ts';
import { formatMib } from './fill-warning.ts';
import { fullDefaultBytes, type OptionGossip } from './option-gossip.ts';
import {
  isLimit,
  type OptionRecord,
  optionBySetting,
  recordName,
  type SettingValues,
  settingNames,
} from './option-record.ts';
import { type Decision, decideSettings, mayForceLimit, type Occasion, type Reason } from './settings-rule.ts';

const mib = 1_048_576;
/** How long instances are given to rejoin after `backup-restore`, in milliseconds. */
const rejoinWindowMs = 60_000;

/** The reason given in the log when a stored setting changes. */
const explanations: Readonly<Record<Reason, (option: string) => string>> = {
  stated: (option) => `all members specify this value for ${option}`,
  partlyStated: (option) => `some members specify this value for ${option}, and the others do not set it`,
  removed: (option) => `no member specifies the previous value for ${option} any more`,
  undone: (option) => `the deployment that changed ${option} is no longer running`,
  hosts: (option) => `the default for ${option} depends on the smallest host and volume`,
  volume: () => 'the space on the volume has changed',
  pending: () => 'an earlier attempt to apply the options was interrupted',
};

/** The stored settings at one position of the log. */
interface StoredSettings {
  readonly values: SettingValues;
  readonly record: OptionRecord | undefined;
  /** Whether nothing is stored apart from the memory limit and the eviction policy. */
  readonly isEmpty: boolean;
  /** Rejects if the settings have changed since they were read. */
  write(record: OptionRecord, settings?: readonly (readonly [string, string])[]): Promise<void>;
}

/**
 * Reads the stored settings and, on the leader, writes the changes that `decideSettings` returns. It also implements
 * `--apply-max-bytes`, and warns about options that a stored setting overrides. `settings-rule.ts` defines the terms
 * option, stored setting and record.
 */
export class StoredOptions {
  readonly #context: CapacityContext;
  readonly #gossip: OptionGossip;
  /** The inputs of the last `apply`. */
  #lastInputs: string | undefined;
  #lastDecision: Decision | undefined;
  #lastTerm: number | undefined;
  /** See `SettingsFacts.isSurvivor`. */
  #isSurvivor = false;
  #rewoundAtMs = Number.NEGATIVE_INFINITY;

  constructor(context: CapacityContext, gossip: OptionGossip) {
    this.#context = context;
    this.#gossip = gossip;
  }

  /**
   * Whether any input to the leader's decision has changed since the last `apply`. Like `OptionGossip.pollMembers`,
   * this records when each member was first seen.
   */
  isDue(ceilingBytes: number | undefined): boolean {
    return this.#fingerprintInputs(ceilingBytes) !== this.#lastInputs;
  }

  /** See `VolumeFacts.floorBytes`. */
  get floorBytes(): number {
    return this.#lastDecision?.record.ceiling?.floorBytes ?? 0;
  }

  /** Records that `backup-restore` has just restored an earlier state. See `SettingsFacts.isRewound`. */
  noteRewind(): void {
    this.#rewoundAtMs = this.#context.clock.monotonicMs();
  }

  /** Writes the limits of a new cluster. `settings.asked` holds only the options that were set explicitly. */
  initialize(): Promise<void> {
    const { asked, eviction } = this.#context.settings;
    return this.#configure({ maxBytes: asked.maxBytes ?? this.#gossip.defaultBytes, eviction });
  }

  /**
   * Reconciles the stored settings with the options. `ceilingBytes` is the cap that disk space imposes on the memory
   * limit, if known. Rejects if a write fails, and is safe to retry.
   */
  async apply(occasion: Occasion, ceilingBytes: number | undefined): Promise<void> {
    const { settings, replica, localNode } = this.#context;
    // A node that is not configured to find peers always runs alone, so it does not count as a survivor.
    if (occasion === 'resume') this.#isSurvivor = localNode.discovery !== undefined || settings.join.length > 0;
    const inputs = this.#fingerprintInputs(ceilingBytes);
    if (occasion !== 'running' && settings.applyMaxBytes) await this.#forceLimit();
    const hasReducedDefault = settings.asked.maxBytes === undefined && this.#gossip.defaultBytes < fullDefaultBytes;
    const hasCeiling = ceilingBytes !== undefined && ceilingBytes < this.#maxBytes;
    // Most servers need no record. They skip `#read`, which loads the Redis package.
    const needsRecord = settings.followsOptions || settings.backup !== undefined || hasReducedDefault || hasCeiling;
    if (needsRecord || replica.stateMachine.store.has(librariesKey)) {
      const stored = await this.#read();
      if (replica.log.isLeader && (needsRecord || !stored.isEmpty))
        await this.#reconcile(stored, occasion, ceilingBytes);
      if (occasion !== 'running') this.#reportOverrides(await this.#read(), occasion);
    }
    this.#lastInputs = inputs;
  }

  get #maxBytes(): number {
    return this.#context.replica.stateMachine.store.stats().maxBytes;
  }

  /** Serializes the inputs of a decision, so that `isDue` can detect changes. */
  #fingerprintInputs(ceilingBytes: number | undefined): string {
    const { log, stateMachine } = this.#context.replica;
    const maxBytes = this.#maxBytes;
    const wantedBytes = Math.min(
      ceilingBytes ?? maxBytes,
      this.#lastDecision?.record.ceiling?.configuredBytes ?? maxBytes,
    );
    const revision = stateMachine.store.peekMeta(librariesKey)?.revision;
    const nowMs = this.#context.clock.monotonicMs();
    const dueChanges = Object.entries(this.#lastDecision?.waiting ?? {}).filter(([, { untilMs }]) => untilMs <= nowMs);
    return JSON.stringify([log.leaderTerm, revision, maxBytes, wantedBytes, dueChanges, this.#gossip.pollMembers()]);
  }

  /** Reads the latest settings. Apart from the limits, they share a hidden entry with the Redis function libraries. */
  async #read(): Promise<StoredSettings> {
    const { FunctionLibraries } = await import('#redis/thread');
    const { stateMachine, router } = this.#context.replica;
    // Bypass the request gate, which is suspended if the backup's lease expires during startup.
    await router.reader.readStore({ level: 'linearizable' }, () => {});
    const { store, eviction } = stateMachine;
    const revision = store.peekMeta(librariesKey)?.revision;
    const { all, settings } = FunctionLibraries.decode(librariesIn(store));
    const recordJson = settings.get(recordName);
    return {
      values: { ...Object.fromEntries(settings), maxmemory: String(this.#maxBytes), eviction },
      record: recordJson === undefined ? undefined : (JSON.parse(recordJson) as OptionRecord),
      isEmpty: settings.size === 0,
      write: async (record, newSettings = []) => {
        if (JSON.stringify(record) === recordJson && newSettings.length === 0) return;
        const libraries = new FunctionLibraries(all, [
          ...settings,
          ...newSettings,
          [recordName, JSON.stringify(record)],
        ]);
        checkReply(await router.write(replaceLibrariesCommand(libraries.encode(), revision)));
      },
    };
  }

  /** Decides which settings must change, writes them, and logs the outcome. */
  async #reconcile(stored: StoredSettings, occasion: Occasion, ceilingBytes: number | undefined): Promise<void> {
    const { settings, replica, clock } = this.#context;
    const nowMs = clock.monotonicMs();
    const term = replica.log.leaderTerm;
    // The last entry is the default that version 0.5.0 used.
    const knownDefaults = [this.#gossip.defaultBytes, fullDefaultBytes, Math.floor(containerBytes() / 4 / mib) * mib];
    const decision = decideSettings({
      ...this.#gossip.pollMembers(),
      occasion,
      isSurvivor: this.#isSurvivor,
      isRewound: nowMs < this.#rewoundAtMs + rejoinWindowMs,
      nowMs,
      waiting: term === this.#lastTerm ? this.#lastDecision?.waiting : undefined,
      followsLimits: settings.followsOptions === true,
      defaults: {
        eviction: settings.eviction,
        'notify-keyspace-events': settings.notifyKeyspaceEvents,
        'latency-monitor-threshold': String(settings.slowRequestMs),
      },
      stored: stored.values,
      record: stored.record,
      knownDefaults: knownDefaults.filter((bytes) => bytes <= fullDefaultBytes),
      usedBytes: replica.stateMachine.store.stats().liveBytes,
      ceilingBytes,
    });
    const { maxmemory, eviction, ...otherChanges } = decision.changes;
    // The limits need separate log entries. Record them as pending first, so that an interrupted change is resumed.
    const pending = maxmemory || eviction ? { maxmemory, eviction } : undefined;
    await stored.write({ ...decision.record, pending }, Object.entries(otherChanges) as [string, string][]);
    if (pending) {
      await this.#setLimits(pending);
      const updatedSettings = await this.#read();
      if (replica.log.isLeader) await updatedSettings.write(decision.record);
    }
    this.#reportDecision(decision, stored);
    this.#lastDecision = decision;
    this.#lastTerm = term;
  }

  async #setLimits({ maxmemory, eviction }: SettingValues): Promise<void> {
    const limits = {
      maxBytes: Number(maxmemory ?? this.#maxBytes),
      eviction: eviction ?? this.#context.replica.stateMachine.eviction,
    };
    // Raise the limit before changing the policy, and lower it afterwards, so that no intermediate state evicts keys.
    const isRaised = limits.maxBytes > this.#maxBytes;
    if (isRaised) await this.#configure({ ...limits, only: 'maxBytes' });
    if (eviction) await this.#configure({ ...limits, only: 'eviction' });
    if (maxmemory && !isRaised) await this.#configure({ ...limits, only: 'maxBytes' });
  }

  async #configure(limits: Omit<ConfigureCommand, 'type'>): Promise<void> {
    checkReply(await this.#context.replica.router.write({ type: CommandType.configure, ...limits }));
  }

  /** Implements `--apply-max-bytes`. */
  async #forceLimit(): Promise<void> {
    const { id, maxBytes, asked } = this.#context.settings;
    const { maxBytes: before, liveBytes } = this.#context.replica.stateMachine.store.stats();
    const requiredBytes = asked.maxBytes === undefined ? liveBytes : 0;
    if (!mayForceLimit(maxBytes, before, this.#gossip.forcedLimits(), requiredBytes)) return;
    await this.#setLimits({ maxmemory: String(maxBytes) });
    this.#context.logger.info(
      { id, maxBytes, before },
      `changed the cluster's memory limit to match this node's ${settingName('max-bytes')}`,
    );
  }

  #reportDecision({ changes, reasons, record, waiting, withheldBytes }: Decision, before: StoredSettings): void {
    const { logger, settings } = this.#context;
    // An embedded node prints only warnings by default.
    const level = settings.followsOptions ? 'warn' : 'info';
    for (const name of settingNames)
      if (name in changes)
        logger[level](
          { before: before.values[name] },
          `changed the cluster's ${name} to "${changes[name]}", because ${explanations[reasons[name]!](settingName(optionBySetting[name]))}`,
        );
    for (const name of settingNames)
      if (waiting[name] && record.options[name] && waiting[name].untilMs !== this.#lastDecision?.waiting[name]?.untilMs)
        logger.warn(
          {},
          `no member specifies ${settingName(optionBySetting[name])} "${record.options[name]}" any more; the setting ` +
            'remains for ten minutes, or longer if it came from CONFIG SET; to change it now, set a value on all ' +
            'members, or use CONFIG SET',
        );
    const limit = formatMib(this.#maxBytes);
    if (record.ceiling && (changes.maxmemory || !this.#lastDecision))
      logger.warn(
        {},
        `the memory limit is ${limit} instead of ${formatMib(record.ceiling.configuredBytes)}, because the data ` +
          'volume is too small; keys will be evicted earlier until you expand the volume',
      );
    if (withheldBytes !== undefined && withheldBytes !== this.#lastDecision?.withheldBytes)
      logger.warn(
        {},
        `the memory limit stays at ${limit}, because the data is too large for the default limit of ${formatMib(withheldBytes)}, ` +
          `which is based on the available memory and disk space; use a larger host, delete keys, or set ${settingName('max-bytes')}`,
      );
    const isBelowDefault = !record.options.maxmemory && !record.ceiling && this.#maxBytes < this.#gossip.defaultBytes;
    if (!before.record && isBelowDefault && record.defaultBytes === undefined)
      logger.warn(
        {},
        `the stored memory limit of ${this.#maxBytes} bytes is below the default for this host; raise it with CONFIG SET maxmemory`,
      );
  }

  /** Warns about each of this node's options that a stored setting overrides. */
  #reportOverrides({ values, record }: StoredSettings, occasion: Occasion): void {
    const { settings, logger } = this.#context;
    const { own, others } = this.#gossip.pollMembers();
    for (const name of settingNames) {
      const option = own.options[name];
      // Compare with the configured memory limit, because a cap from the volume is reported separately.
      const uncappedLimit = name === 'maxmemory' ? record?.ceiling?.configuredBytes.toString() : undefined;
      const value = uncappedLimit ?? values[name];
      if (option === undefined || value === undefined || option === value) continue;
      // On a node whose stored limits do not follow its options, `LimitWarnings` already reports overridden limit
      // flags.
      if (isLimit(name) && !settings.followsOptions && occasion === 'start') continue;
      const isChanged = record !== undefined && (option !== record.options[name] || option === record.pending?.[name]);
      // No warning is needed if the leader is about to apply the option.
      if (isChanged && others.every((member) => member?.options[name] === option)) continue;
      const remedy = isChanged
        ? 'the option takes effect once all members specify it, or after ten minutes if the others do not set it'
        : 'change the option on all members, or use CONFIG SET';
      logger.warn(
        {},
        `the stored setting ${name} "${value}" overrides ${settingName(optionBySetting[name])} "${option}"; ${remedy}`,
      );
    }
  }
}
