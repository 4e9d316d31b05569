import { type Command, DcacheError, latestLevel, levelOf } from '#protocol/commands';
import type { ConfState } from '#raft';

/** The feature level of version 0.14.0. Older nodes are rejected. */
export const oldestLevel = 15;

/** Reports the feature levels that the cluster's members support. */
export interface MemberFeatures {
  /** The highest level among the commands that the log has applied. */
  readonly appliedLevel: () => number;
  readonly confState: () => ConfState;
  /**
   * Returns the feature level that a member reported when it last connected, or undefined if it has never connected.
   */
  readonly levelOf: (id: number) => number | undefined;
  readonly isSelf: (id: number) => boolean;
  readonly nameOf: (id: number) => string | undefined;
}

/**
 * Each command requires a feature level, and each release supports all levels up to its own. This gate keeps commands
 * that some member cannot read out of the log, because that member would have to stop. During an upgrade, they are
 * rejected until every member runs this version. A level that the log has used once stays allowed.
 */
export class FeatureGate {
  readonly #members: MemberFeatures;
  readonly #oldestLevel: number;

  /** `oldest` is the lowest level that a member can have. */
  constructor(members: MemberFeatures, oldest: number = oldestLevel) {
    this.#oldestLevel = oldest;
    this.#members = members;
  }

  /**
   * Throws a `DcacheError` unless all members can read the command. Call this on the leader, before it appends the
   * command.
   */
  checkMembers(command: Command): void {
    if (this.#newLevelOf(command) === undefined) return;
    const { voters, learners, votersOutgoing, learnersNext } = this.#members.confState();
    for (const id of [...voters, ...learners, ...votersOutgoing, ...learnersNext]) {
      const refusal = this.#members.isSelf(id) ? undefined : this.refusalOf(id, command);
      if (refusal) throw refusal;
    }
  }

  /** Returns an error unless the member is known to support the command. Followers use this to check the leader. */
  refusalOf(id: number, command: Command): DcacheError | undefined {
    const level = this.#newLevelOf(command);
    if (level === undefined || (this.#members.levelOf(id) ?? 0) >= level) return undefined;
    return new DcacheError(
      'unsupported',
      `this request requires the current version on all nodes, but ${this.#members.nameOf(id) ?? id} runs an ` +
        'earlier version or is not connected; nothing was done; finish the upgrade first',
    );
  }

  /**
   * Returns the feature level that a command requires, or undefined if the log or the oldest supported version has
   * already reached it.
   */
  #newLevelOf(command: Command): number | undefined {
    const supportedLevel = Math.max(this.#oldestLevel, this.#members.appliedLevel());
    if (supportedLevel >= latestLevel) return undefined;
    const level = levelOf(command);
    return level > supportedLevel ? level : undefined;
  }
}
