import type { RespCommand } from '../command/command.js';
import type { Claim } from './key-claims.js';

/** Limits for the scripts that are joined: their number, and the size of their arguments in bytes. */
const maxMembers = 128;
const maxBytes = 131_072;

/**
 * The pipelined scripts of one turn. Queues send many scripts for the same keys on one connection, and each would have to wait
 * until the one before it is in the log. A group runs in order, so the keys of its members need no comparison.
 */
export class PipelinedScripts<Member> {
  readonly #isAllowed: () => boolean;
  #members: Member[] = [];
  #bytes = 0;
  /** Whether the command that starts now becomes a member. */
  isJoining = false;

  constructor(isAllowed: () => boolean) {
    this.#isAllowed = isAllowed;
  }

  /** Whether a command may start whatever its keys are, because all `running` commands of the connection are members. */
  takes(command: RespCommand | undefined, claim: Claim | undefined, running: number): boolean {
    return running > 0 && running === this.#members.length && this.#fits(command, claim);
  }

  /**
   * Whether a script must wait for the `runningScripts` of its connection. It can use keys that it has not named, so it must not
   * overtake them.
   */
  holds(command: RespCommand | undefined, claim: Claim | undefined, runningScripts: number): boolean {
    if (runningScripts === 0 || command?.group !== 'scripting' || !this.#isAllowed()) return false;
    return runningScripts > this.#members.length || !this.#fits(command, claim);
  }

  /** Call it before a command starts, and `started` after it. `isFollowed` tells whether the client has sent more. */
  starts(command: RespCommand | undefined, claim: Claim | undefined, isFollowed: boolean): void {
    this.isJoining = (isFollowed || this.#members.length > 0) && this.#fits(command, claim);
  }

  started(): void {
    this.isJoining = false;
  }

  add(member: Member, bytes: number): void {
    this.#members.push(member);
    this.#bytes += bytes;
  }

  /** Removes and returns the members. Undefined if there are none. */
  take(): readonly Member[] | undefined {
    const members = this.#members;
    if (members.length === 0) return undefined;
    this.#members = [];
    this.#bytes = 0;
    return members;
  }

  #fits(command: RespCommand | undefined, claim: Claim | undefined): boolean {
    if (!claim || command?.kind !== 'change' || command.group !== 'scripting' || command.subcommands) return false;
    return this.#members.length < maxMembers && this.#bytes < maxBytes && this.#isAllowed();
  }
}
