/** A cluster that runs `decideSettings`, and a user who checks its promises without reading the record. */
import assert from 'node:assert/strict';
import type { OptionRecord, SettingValues } from '../capacity/option-record.ts';
import { type DelayedChanges, decideSettings, establishedAfterMs, type Occasion } from '../capacity/settings-rule.ts';

const notify = 'notify-keyspace-events';
const names = ['maxmemory', 'eviction', notify] as const;
const webBytes = 1_000;
const usedBytes = 20;
const defaults: SettingValues = { maxmemory: String(webBytes), eviction: 'none', [notify]: '' };
const byHand: SettingValues = { maxmemory: '500', eviction: 'fifo', [notify]: 'Kl' };

export interface Setup {
  /** Instances join each other, take over through the backup, or use one data directory in turn. */
  readonly kind: 'cluster' | 'backup' | 'disk';
  readonly isServer: boolean;
  /** The default memory limit on the hosts of workers and one-off commands. */
  readonly workerBytes: number;
}

export interface Member {
  readonly isWeb: boolean;
  readonly options: SettingValues;
  readonly defaultBytes: number;
  isEstablished: boolean;
  isSurvivor: boolean;
  hasFailed: boolean;
  waiting: DelayedChanges;
}

export class SettingsModel {
  readonly setup: Setup;
  /** The options of web. */
  release: SettingValues;
  /** The first one leads. */
  members: Member[] = [];
  #standby: Member | undefined;
  #stored: SettingValues;
  #record: OptionRecord | undefined;
  readonly #first: readonly [SettingValues, OptionRecord | undefined];
  #nowMs = 0;
  #isRewound = false;
  /** The settings for which a change of the options may be outstanding. No other one may change. */
  #owed = new Set<string>();
  /** Set while a deployment that will fail has taken over. */
  #isOnTrial = false;

  constructor(setup: Setup, release: SettingValues) {
    this.setup = setup;
    this.release = release;
    this.#stored = { ...defaults, ...release };
    this.start(true);
    this.#first = [this.#stored, this.#record];
  }

  get live(): Member[] {
    return this.members.filter(({ hasFailed }) => !hasFailed);
  }

  start(isWeb: boolean, options: SettingValues = isWeb ? this.release : {}): Member {
    const { kind, workerBytes } = this.setup;
    const defaultBytes = isWeb ? webBytes : workerBytes;
    const member = {
      isWeb,
      options,
      defaultBytes,
      isEstablished: false,
      isSurvivor: false,
      hasFailed: false,
      waiting: {},
    };
    if (kind !== 'cluster') this.#standby = this.members.pop();
    this.members.push(member);
    this.#decide(this.members.length > 1 ? 'running' : kind === 'disk' || !this.#record ? 'start' : 'restore');
    return member;
  }

  /** A killed member stays for ten minutes, unless it leads a cluster that is too small for an election. */
  end(member: Member, isKilled = false): void {
    const rest = this.live.filter((one) => one !== member);
    const standby = this.#standby;
    this.#standby = undefined;
    if (member === standby) return;
    if (rest.length === 0) this.#bootstrap(standby ? [standby] : [], 'resume');
    else if (isKilled && member === this.members[0] && rest.length < 2) this.#bootstrap(rest, 'resume');
    else {
      member.hasFailed = isKilled;
      this.members = [...rest, ...this.members.filter(({ hasFailed }) => hasFailed)];
      this.#decide('running');
    }
  }

  /** In a cluster, nothing may change before the last old instance has left. */
  deploy(release: SettingValues): void {
    const olds = this.live.filter(({ isWeb }) => isWeb);
    const { kind } = this.setup;
    if (kind === 'disk') this.end(olds.pop()!);
    if (kind === 'cluster') this.start(true, release);
    for (const name of names) if (release[name] !== this.release[name]) this.#owed.add(name);
    this.release = release;
    if (kind !== 'cluster') this.start(true);
    for (const old of olds) this.end(old);
  }

  failDeployment(release: SettingValues): void {
    const before = this.#settings;
    this.#isOnTrial = this.setup.kind === 'backup';
    this.end(this.start(true, release), true);
    this.#isOnTrial = false;
    this.#checkChange(before);
  }

  configSet(): void {
    this.#stored = byHand;
    this.#decide('running');
  }

  /** Ten minutes pass. Without web, its options then count as removed. */
  wait(): void {
    if (!this.live.some(({ isWeb }) => isWeb))
      for (const name of names) if (this.#stored[name] !== byHand[name]) this.#owed.add(name);
    this.#nowMs += establishedAfterMs;
    for (const member of this.members) member.isEstablished = true;
    this.#decide('running');
    this.checkState(this.live.length === this.members.length);
    this.members = this.live;
    this.#decide('running');
  }

  /** `backup-restore` brings back the first state. */
  restore(first: Member): void {
    [this.#stored, this.#record] = this.#first;
    this.#owed = new Set(names);
    this.#isRewound = true;
    this.#bootstrap([first, ...this.live.filter((one) => one !== first)], 'restore');
    this.#isRewound = false;
    this.checkState(true);
  }

  /** What web states applies: at once if all state it, and otherwise when `isLate`. */
  checkState(isLate: boolean): void {
    const { members, setup } = this;
    if (!this.live.some(({ isWeb }) => isWeb)) return;
    const isNewSurvivor = members.length === 1 && members[0]!.isSurvivor && !members[0]!.isEstablished;
    for (const name of names) {
      const option = this.release[name];
      const isStatedByAll = option !== undefined && members.every(({ options }) => options[name] === option);
      if (!isLate && (!isStatedByAll || isNewSurvivor)) continue;
      // The limits of a server apply only when it starts from the backup.
      if (setup.isServer && name !== notify && (setup.kind !== 'backup' || !isStatedByAll)) continue;
      if (this.#stored[name] !== byHand[name]) assert.equal(this.#settings[name], option ?? defaults[name], name);
      this.#owed.delete(name);
    }
  }

  #bootstrap(members: readonly Member[], occasion: Occasion): void {
    this.members = [];
    for (const [at, member] of members.entries()) {
      const isSurvivor = at === 0 && occasion === 'resume' && this.setup.kind === 'cluster';
      this.members.push(Object.assign(member, { isEstablished: false, isSurvivor, waiting: {} }));
      this.#decide(at === 0 ? occasion : 'running');
    }
  }

  #decide(occasion: Occasion, isRepeated = false): void {
    const [own, ...others] = this.members as [Member, ...Member[]];
    const before = this.#stored;
    const settings = this.#settings;
    const { changes, reasons, record, waiting } = decideSettings({
      occasion,
      own,
      others,
      isSurvivor: own.isSurvivor,
      isRewound: this.#isRewound,
      nowMs: this.#nowMs,
      waiting: own.waiting,
      followsLimits: !this.setup.isServer,
      defaults: { ...defaults, ...own.options, maxmemory: undefined },
      stored: before,
      record: this.#record,
      knownDefaults: [webBytes],
      usedBytes,
      ceilingBytes: Number.POSITIVE_INFINITY,
    });
    this.#stored = { ...before, ...changes };
    this.#record = record;
    own.waiting = waiting;
    for (const name of Object.keys(changes))
      assert.ok(!isRepeated && name in reasons, 'a change is final, and has a reason');
    if (isRepeated) return;
    this.#decide('running', true);
    if (!this.#isOnTrial) this.#checkChange(settings);
    this.#checkHosts(before);
  }

  #checkChange(before: SettingValues): void {
    for (const name of names) {
      const value = this.#settings[name];
      const isOwed = this.#owed.has(name) && [this.release[name], defaults[name]].includes(value);
      if (!isOwed && value !== before[name]) assert.fail(`${name} goes from "${before[name]}" to "${value}"`);
    }
  }

  #checkHosts(before: SettingValues): void {
    const { workerBytes } = this.setup;
    if (workerBytes === webBytes || this.#stored.maxmemory !== String(workerBytes)) return;
    assert.ok(
      workerBytes > usedBytes || workerBytes >= Number(before.maxmemory),
      'a lower default limit holds the data',
    );
    const workers = this.members.filter(({ isWeb }) => !isWeb);
    if (before.maxmemory === defaults.maxmemory && workers.length < this.members.length)
      assert.ok(
        workers.some(({ isEstablished }) => isEstablished),
        'a new small host does not lower the limit',
      );
  }

  /** The stored settings, in which each default limit counts as the same value. */
  get #settings(): SettingValues {
    const isDefault = Number(this.#stored.maxmemory) === this.#record?.defaultBytes;
    return isDefault ? { ...this.#stored, maxmemory: defaults.maxmemory } : this.#stored;
  }
}
