/*
 * Decides when the members' options change the stored settings (docs/design/capacity.md#settings).
 *
 * An option is a value that a member was started with. A stored setting is the replicated value that is in effect,
 * which `CONFIG SET` can also change. The record (`OptionRecord`) holds the options that the members last agreed on. A
 * standby is a node that a newer deployment has replaced, and that resumes service if that deployment fails.
 *
 * A new option applies immediately if all members specify it. If some or all members leave it unset, the change is
 * delayed by ten minutes. Removing an option never undoes a `CONFIG SET`.
 */

import { isLimit, type OptionRecord, type SettingName, type SettingValues, settingNames } from './option-record.ts';

/** A lower default memory limit is applied only if the data would fill at most this fraction of it. */
const maxFill = 0.8;
/** Time until a member counts as established: longer than a restart, a failed deployment or a one-off command. */
export const establishedAfterMs = 600_000;
/** Written once all members announce their options. Records from dcache 0.6.0 have no version. */
const recordVersion = 2;

export interface MemberOptions {
  readonly options: SettingValues;
  /** The default memory limit for the member's host and volume. */
  readonly defaultBytes: number;
  /** Whether the node has been a member for at least `establishedAfterMs`. */
  readonly isEstablished: boolean;
  readonly hasFailed?: boolean;
}

/**
 * The changes that are being delayed because some members leave the option unset. Each entry holds the new option and
 * the time at which the delay ends. A new leader restarts the delays.
 */
export type DelayedChanges = {
  [Name in SettingName]?: { readonly option: string | undefined; readonly untilMs: number };
};

/**
 * What prompted the decision: the node has just started (`start`), it has bootstrapped a cluster from a backup
 * (`restore`), it has done so as a former standby (`resume`), or an input changed during operation (`running`).
 */
export type Occasion = 'start' | 'restore' | 'resume' | 'running';

export interface SettingsFacts {
  readonly occasion: Occasion;
  /** Whether this node took over after all other members failed. If so, it may be only a one-off command. */
  readonly isSurvivor: boolean;
  /** Whether `backup-restore` has just restored an earlier state. Its record is outdated, so no change is delayed. */
  readonly isRewound: boolean;
  readonly nowMs: number;
  /** The delayed changes from the previous decision in this term. */
  readonly waiting: DelayedChanges | undefined;
  readonly own: MemberOptions;
  /** The other members, including failed ones. Undefined for a member whose options are unknown. */
  readonly others: readonly (MemberOptions | undefined)[];
  /**
   * Whether the stored limits follow the options. True for an embedded node, and false for the `dcache` server, whose
   * limit flags apply only at bootstrap.
   */
  readonly followsLimits: boolean;
  /** The value of each setting if no option is given. The default memory limit is computed separately. */
  readonly defaults: SettingValues;
  readonly stored: SettingValues;
  readonly record: OptionRecord | undefined;
  /** The memory limits that count as defaults if there is no record. */
  readonly knownDefaults: readonly number[];
  readonly usedBytes: number;
  /** The cap that disk space imposes on the memory limit. Undefined keeps the previous cap. */
  readonly ceilingBytes: number | undefined;
}

/**
 * Why a setting is changing. All members specify the option (`stated`), only some do (`partlyStated`), or none does any
 * longer (`removed`). Otherwise, a failed deployment is rolled back (`undone`), the hosts' default limit has changed
 * (`hosts`), the cap from disk space has changed (`volume`), or an earlier decision is written again (`pending`).
 * `stored-options.ts` maps each reason to a log message.
 */
export type Reason = 'stated' | 'partlyStated' | 'removed' | 'undone' | 'hosts' | 'volume' | 'pending';

export interface Decision {
  readonly changes: SettingValues;
  /** The reason for each entry in `changes`. */
  readonly reasons: { readonly [Name in SettingName]?: Reason };
  readonly record: OptionRecord;
  readonly waiting: DelayedChanges;
  /** A lower default memory limit that was not applied because the data is too large for it. */
  readonly withheldBytes: number | undefined;
}

/** Computes the changes to the stored settings, and the record to store with them. */
export function decideSettings(facts: SettingsFacts): Decision {
  const { own, others, stored, record } = facts;
  const values = { ...stored, ...record?.pending };
  // The ceiling is the cap that disk space imposes on the memory limit. Undo it here, to get the configured limit. A
  // limit that differs from the recorded ceiling must have come from `CONFIG SET`, so the ceiling is then obsolete.
  const ceiling = record?.ceiling?.bytes === Number(values.maxmemory) ? record.ceiling : undefined;
  if (ceiling) values.maxmemory = String(ceiling.configuredBytes);
  const formerBytes = Number(values.maxmemory);
  // From here on, undefined stands for the default limit.
  if (isDefaultLimit(formerBytes, facts)) values.maxmemory = undefined;

  const options = { ...(record?.options ?? own.options) };
  const replaced = { ...record?.replaced };
  const waiting: DelayedChanges = {};
  const reasons: { [Name in SettingName]?: Reason } = {};
  const changesLimits = settingNames.some(
    (name) => isLimit(name) && chooseAction(name, values[name], facts) === 'apply',
  );
  for (const name of settingNames) {
    const before = { option: options[name], value: values[name] };
    const next = decideSetting(name, before, changesLimits, facts);
    if (next.option !== before.option) options[name] = next.option;
    values[name] = next.value;
    if (next.reason) reasons[name] = next.reason;
    if (next.waiting) waiting[name] = next.waiting;
    if (next.replaced) replaced[name] = trimRollbackState(name, next.replaced, facts);
  }

  // Resolve the memory limit: use the default if no value is set, and then apply the ceiling.
  const defaultLimit = values.maxmemory === undefined ? computeDefaultLimit(formerBytes, facts) : undefined;
  const configuredBytes = defaultLimit?.bytes ?? Number(values.maxmemory);
  const bytes = Math.min(configuredBytes, facts.ceilingBytes ?? ceiling?.bytes ?? configuredBytes);
  // Record a quarter of the data size as the lower bound for future ceilings, so that repeated reductions cannot empty
  // the cache.
  const floorBytes = Math.max(ceiling?.floorBytes ?? 0, bytes === ceiling?.bytes ? 0 : facts.usedBytes / 4);
  values.maxmemory = String(bytes);
  // Unless an option caused it, a new limit results from the volume's ceiling or from the hosts' default.
  reasons.maxmemory ??= configuredBytes === formerBytes ? 'volume' : 'hosts';
  const changedNames = settingNames.filter((name) => values[name] !== stored[name]);
  return {
    changes: Object.fromEntries(changedNames.map((name) => [name, values[name]])),
    reasons,
    record: {
      version: others.includes(undefined) ? record?.version : recordVersion,
      options,
      defaultBytes: defaultLimit?.bytes,
      replaced,
      ceiling: bytes < configuredBytes ? { bytes, configuredBytes, floorBytes } : undefined,
    },
    waiting,
    withheldBytes: defaultLimit?.withheldBytes,
  };
}

/** A setting's option and value before its last change. `isTakeover` is true if that change came with a restore. */
type RollbackState = NonNullable<NonNullable<OptionRecord['replaced']>[SettingName]>;

/** The recorded option of a setting, and its value. */
interface SettingState {
  readonly option: string | undefined;
  readonly value: string | undefined;
}

interface SettingDecision extends SettingState {
  readonly reason: Reason | undefined;
  readonly replaced: RollbackState | undefined;
  readonly waiting?: DelayedChanges[SettingName];
}

/** Decides one setting. `changesLimits` is true if this decision changes the memory limit or the eviction policy. */
function decideSetting(
  name: SettingName,
  before: SettingState,
  changesLimits: boolean,
  facts: SettingsFacts,
): SettingDecision {
  const option = specifiedOption(name, facts);
  const action = chooseAction(name, before.value, facts);
  if (action === 'apply') return applyOption(name, option, before, facts);
  // When the memory limit or the eviction policy changes, reset the other if no member still specifies its option.
  const isOrphan =
    before.option !== undefined && before.option === before.value && !anyMemberHas(name, before.option, facts);
  if (isOrphan && changesLimits && isLimit(name) && facts.followsLimits)
    return applyOption(name, undefined, before, facts);
  return {
    option: action === 'record' ? option : before.option,
    value: before.value,
    reason: facts.record?.pending?.[name] === undefined ? undefined : 'pending',
    replaced: facts.record?.replaced?.[name],
    waiting: action === 'wait' ? { option, untilMs: deadlineOf(name, facts) } : undefined,
  };
}

/** Applies `option`, or rolls back a failed deployment's change. Saves the previous state for a later rollback. */
function applyOption(
  name: SettingName,
  option: string | undefined,
  before: SettingState,
  facts: SettingsFacts,
): SettingDecision {
  const next = shouldRollBack(name, facts) ? facts.record!.replaced![name]! : { option, value: option };
  return {
    option: next.option,
    // An unset limit returns to its default. Any other setting falls back to its option first.
    value: next.value ?? (isLimit(name) ? undefined : next.option) ?? facts.defaults[name],
    reason: reasonFor(name, option, facts),
    replaced: { ...before, isTakeover: facts.occasion === 'restore' },
  };
}

/**
 * After a failed deployment, a standby of the old version resumes and rolls back the settings that the deployment
 * changed. A current member that fails over must not do that, even if its options look like the old version's.
 *
 * This function adjusts the saved `rollbackState` accordingly. If a member still specifies the former option, that
 * option replaces the saved value. If a member leaves the option unset, `isTakeover` is dropped.
 */
function trimRollbackState(name: SettingName, rollbackState: RollbackState, facts: SettingsFacts): RollbackState {
  if (anyMemberHas(name, rollbackState.option, facts))
    return { option: rollbackState.option, value: rollbackState.option };
  return anyMemberHas(name, undefined, facts)
    ? { option: rollbackState.option, value: rollbackState.value }
    : rollbackState;
}

/**
 * Whether a node that starts with `--apply-max-bytes` may replace the stored limit with its own. During a rolling
 * update, a lower limit must apply as soon as the first node has less memory, but a higher limit only once the last
 * node has more. `requiredBytes` is the data size that a default limit must accommodate, or 0 for an explicit limit.
 */
export function mayForceLimit(
  ownBytes: number,
  storedBytes: number,
  liveMemberBytes: readonly number[],
  requiredBytes = 0,
): boolean {
  if (ownBytes < storedBytes) return requiredBytes <= maxFill * ownBytes;
  return ownBytes > storedBytes && liveMemberBytes.every((bytes) => bytes >= ownBytes);
}

/**
 * Decides what to do with the members' option for one setting. `apply` changes the setting, `record` saves the option
 * but keeps the stored `value`, `wait` delays the change, and `ignore` does nothing.
 */
function chooseAction(
  name: SettingName,
  value: string | undefined,
  facts: SettingsFacts,
): 'apply' | 'record' | 'wait' | 'ignore' {
  const { occasion, own, others, record, stored } = facts;
  const option = specifiedOption(name, facts);
  const isUnsetSomewhere = anyMemberHas(name, undefined, facts);
  const isRestoring = occasion === 'restore' || occasion === 'resume';
  // All members' options must be known, and must not conflict.
  if (!others.every((member) => member && (member.options[name] ?? option) === option)) return 'ignore';
  // An unchanged option must not override a later `CONFIG SET`.
  if (record && option === record.options[name]) return 'ignore';
  if (shouldRollBack(name, facts)) return 'apply';
  // A lone survivor that started recently may be a one-off command, whose options should not persist.
  if (record && !isUnsetSomewhere && facts.isSurvivor && others.length === 0 && !own.isEstablished) return 'ignore';
  // The `dcache` server's limit flags change the stored limits only when it restores a backup (see `followsLimits`).
  if (isLimit(name) && !facts.followsLimits && (!isRestoring || option === undefined)) return 'ignore';
  if (record) {
    // Removing an option never undoes a `CONFIG SET`, because the instance with the option may return.
    if (option === undefined && value !== undefined && value !== record.options[name]) return 'wait';
    // Version 0.6.0 applied the removal of an option only when a single node restarted. In a record from that version,
    // the option may have been removed long ago, so keep the stored value.
    const mayBeOld = option === undefined && !record.version && (occasion !== 'start' || others.length > 0);
    if (mayBeOld) return 'record';
    return !isUnsetSomewhere || facts.isRewound || facts.nowMs >= deadlineOf(name, facts) ? 'apply' : 'wait';
  }
  // Without a record, it is unknown whether the stored value came from a later `CONFIG SET`. The option is therefore
  // applied only if it evicts no keys.
  if (!isLimit(name) || isUnsetSomewhere) return 'record';
  const isHarmless =
    name === 'eviction'
      ? isRestoring && (option === 'none' || stored.eviction !== 'none')
      : Number(option) > (isRestoring ? facts.usedBytes : Number(stored.maxmemory));
  return isHarmless ? 'apply' : 'record';
}

function reasonFor(name: SettingName, option: string | undefined, facts: SettingsFacts): Reason {
  if (shouldRollBack(name, facts)) return 'undone';
  if (option === undefined) return 'removed';
  return anyMemberHas(name, undefined, facts) ? 'partlyStated' : 'stated';
}

function anyMemberHas(name: SettingName, option: string | undefined, { own, others }: SettingsFacts): boolean {
  return [own, ...others].some((member) => member && member.options[name] === option);
}

/** Returns the option of the first live member that specifies one. */
function specifiedOption(name: SettingName, { own, others }: SettingsFacts): string | undefined {
  return [own, ...others].find((member) => member?.options[name] !== undefined && !member.hasFailed)?.options[name];
}

/** Returns when a delayed change takes effect. The delay restarts whenever the option changes. */
function deadlineOf(name: SettingName, facts: SettingsFacts): number {
  const last = facts.waiting?.[name];
  return last && last.option === specifiedOption(name, facts) ? last.untilMs : facts.nowMs + establishedAfterMs;
}

/** Whether to roll back the last change, because it came from a failed deployment that had replaced this node. */
function shouldRollBack(name: SettingName, { occasion, record, own }: SettingsFacts): boolean {
  const replaced = record?.replaced?.[name];
  const option = own.options[name];
  return occasion === 'resume' && (option === undefined ? replaced?.isTakeover === true : replaced?.option === option);
}

/** Whether the memory limit `bytes` is a default, as opposed to a value from an option or from `CONFIG SET`. */
function isDefaultLimit(bytes: number, { record, own, knownDefaults }: SettingsFacts): boolean {
  return record ? record.defaultBytes === bytes : own.options.maxmemory === undefined && knownDefaults.includes(bytes);
}

/** Computes the default limit. Every member holds all data, so the smallest host decides, once it is established. */
function computeDefaultLimit(
  formerBytes: number,
  facts: SettingsFacts,
): { readonly bytes: number; readonly withheldBytes?: number } {
  const { own, others, usedBytes } = facts;
  const members = [own, ...others];
  // Keep the current limit if any member's default is unknown, or if an explicit limit may soon replace it.
  if (!members.every((member) => member !== undefined)) return { bytes: formerBytes };
  if (isDefaultLimit(formerBytes, facts) && members.some(({ options }) => options.maxmemory))
    return { bytes: formerBytes };
  const smallestOf = (subset: readonly MemberOptions[]): number =>
    Math.min(...subset.map(({ defaultBytes }) => defaultBytes));
  if (smallestOf(members) >= formerBytes) return { bytes: smallestOf(members) };
  // Some member has a lower default. Follow it only if it is established, but never exceed the largest host's default.
  const largestBytes = Math.max(...members.map(({ defaultBytes }) => defaultBytes));
  const bytes = Math.min(formerBytes, largestBytes, smallestOf(members.filter(({ isEstablished }) => isEstablished)));
  return bytes === formerBytes || usedBytes <= maxFill * bytes
    ? { bytes }
    : { bytes: formerBytes, withheldBytes: bytes };
}
