import { type Command, earlierForm, latestLevel, levelOf } from '@dcache/protocol/commands';
import type { ConfState } from '@dcache/raft';

/** What the members of the cluster can read. */
export interface MemberFeatures {
  /** The highest level among the commands that the log has applied. */
  readonly appliedLevel: () => number;
  readonly confState: () => ConfState;
  /** The feature level of a member at its last connection; undefined if it has not connected. */
  readonly levelOf: (id: number) => number | undefined;
  readonly isSelf: (id: number) => boolean;
}

/**
 * Keeps commands that some member cannot read out of the log, because that member would have to stop. During an upgrade, commands
 * get the form of the earlier version until every member runs this one. A level that the log has used once stays allowed. Both
 * conversions throw a `DcacheError` for a command without such a form.
 */
export class FeatureGate {
  readonly #members: MemberFeatures;

  constructor(members: MemberFeatures) {
    this.#members = members;
  }

  /** The command in a form that all members can read. Call it on the leader, before it appends the command. */
  forMembers(command: Command): Command {
    const { appliedLevel, confState, isSelf } = this.#members;
    if (appliedLevel() >= latestLevel) return command;
    const level = levelOf(command);
    if (level <= appliedLevel()) return command;
    const { voters, learners, votersOutgoing, learnersNext } = confState();
    const members = [...voters, ...learners, ...votersOutgoing, ...learnersNext];
    return members.every((id) => isSelf(id) || this.#reads(id, level)) ? command : earlierForm(command);
  }

  /** The command in a form that the leader can read. Call it on a follower, before it forwards the command. */
  forLeader(leader: number, command: Command): Command {
    return this.isReadBy(leader, command) ? command : earlierForm(command);
  }

  /** Whether a member can read the command as it is. */
  isReadBy(id: number, command: Command): boolean {
    if (this.#members.appliedLevel() >= latestLevel) return true;
    const level = levelOf(command);
    return level <= this.#members.appliedLevel() || this.#reads(id, level);
  }

  #reads(id: number, level: number): boolean {
    return (this.#members.levelOf(id) ?? 0) >= level;
  }
}
