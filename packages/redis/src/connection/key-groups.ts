import type { Arguments, RespCommand } from '../command/command.js';
import { hasArity } from '../syntax/subcommands.js';
import type { Claim } from './key-claims.js';

/** Limits for the commands that are joined: their number for each key, and their size in bytes. */
const maxMembers = 256;
const maxBytes = 1_048_576;

const none: readonly never[] = [];

/** The pipelined commands of one turn that are joined, because they change the same key. Each has a member in its group. */
export class KeyGroups<Member> {
  readonly #isJoined: (command: RespCommand | undefined, args: Arguments) => boolean;
  readonly #groups = new Map<string, Member[]>();
  #bytes = 0;
  /** The name of the key of the command that starts now, if it can be joined with others. */
  #starting: string | undefined;

  /** `isJoined` returns whether a command that changes one key can be joined with others. */
  constructor(isJoined: (command: RespCommand | undefined, args: Arguments) => boolean) {
    // The command has not been checked yet.
    this.#isJoined = (command, args) =>
      command !== undefined && hasArity(command.arity, args) && isJoined(command, args);
  }

  /** Whether a command may start although an earlier one of this turn changes the same key. */
  takes(command: RespCommand | undefined, args: Arguments, { keys }: Claim): boolean {
    const group = keys.length === 1 ? this.#groups.get(keys[0]!) : undefined;
    if (!group || group.length >= maxMembers || this.#bytes >= maxBytes) return false;
    return this.#isJoined(command, args);
  }

  /** Call it before a command starts, and `started` after it. `isFollowed` tells whether the client has sent more. */
  starts(command: RespCommand | undefined, args: Arguments, claim: Claim | undefined, isFollowed: boolean): void {
    if (!claim || (!isFollowed && this.#groups.size === 0) || !this.#isJoined(command, args)) return;
    const name = claim.keys.length === 1 ? claim.keys[0] : undefined;
    if (name !== undefined && (isFollowed || this.#groups.has(name))) this.#starting = name;
  }

  started(): void {
    this.#starting = undefined;
  }

  /** Whether the command that starts now is joined with others. */
  get isJoining(): boolean {
    return this.#starting !== undefined;
  }

  /** Adds a member for the command that starts now. */
  add(member: Member, bytes: number): void {
    this.#bytes += bytes;
    const name = this.#starting!;
    const group = this.#groups.get(name);
    if (group) group.push(member);
    else this.#groups.set(name, [member]);
  }

  /** Removes and returns the group of the command that starts now. */
  takeOwn(): readonly Member[] | undefined {
    const group = this.#groups.get(this.#starting!);
    this.#groups.delete(this.#starting!);
    return group;
  }

  /** Removes and returns all groups. */
  takeAll(): readonly (readonly Member[])[] {
    if (this.#groups.size === 0) return none;
    const groups = [...this.#groups.values()];
    this.#groups.clear();
    this.#bytes = 0;
    return groups;
  }
}
