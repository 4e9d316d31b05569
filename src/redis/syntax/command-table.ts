import type { CommandSpec } from './command-spec.ts';

/** No command has a longer name. */
const maxNameBytes = 32;
/** The size of the hash table that `lookup` uses. It must exceed the number of commands, so that probing ends. */
const slotCount = 1_024;

/** Commands keyed by lowercase name. */
export class CommandTable<Command extends CommandSpec> extends Map<string, Command> {
  /** An open-addressing hash table. `#names` holds each slot's length-prefixed name. */
  readonly #slots = new Array<Command | undefined>(slotCount).fill(undefined);
  readonly #names = new Uint8Array(slotCount * (maxNameBytes + 1));

  constructor(commands: readonly Command[]) {
    super(commands.map((command) => [command.name, command]));
    for (const command of commands) {
      const name = Buffer.from(command.name);
      let slot = hashOf(name) % slotCount;
      while (this.#slots[slot]) slot = (slot + 1) % slotCount;
      this.#slots[slot] = command;
      this.#names.set([name.length, ...name], slot * (maxNameBytes + 1));
    }
  }

  /** Looks up a command by its raw name, ignoring case, without allocating a string. */
  lookup(name: Uint8Array): Command | undefined {
    if (name.length > maxNameBytes) return undefined;
    for (let slot = hashOf(name) % slotCount; ; slot = (slot + 1) % slotCount) {
      const command = this.#slots[slot];
      if (command === undefined || matchesStoredName(name, this.#names, slot * (maxNameBytes + 1))) return command;
    }
  }
}

function toLowerCase(byte: number): number {
  return byte >= 0x41 && byte <= 0x5a ? byte + 0x20 : byte;
}

function hashOf(name: Uint8Array): number {
  let hash = 0;
  for (let at = 0; at < name.length; at++) hash = (hash * 31 + toLowerCase(name[at]!)) & 0xff_ffff;
  return hash;
}

function matchesStoredName(name: Uint8Array, names: Uint8Array, from: number): boolean {
  if (name.length !== names[from]) return false;
  for (let at = 0; at < name.length; at++) if (toLowerCase(name[at]!) !== names[from + 1 + at]) return false;
  return true;
}
