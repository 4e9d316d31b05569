import type { CommandSpec } from './command-spec.js';

/** No command has a longer name. */
const maxNameBytes = 32;

/** Commands by their names in lower case. */
export class CommandTable<Command extends CommandSpec> extends Map<string, Command> {
  readonly #byHash = new Map<number, Command[]>();

  constructor(commands: readonly Command[]) {
    super(commands.map((command) => [command.name, command]));
    for (const command of commands) {
      const hash = hashOf(Buffer.from(command.name));
      this.#byHash.set(hash, [...(this.#byHash.get(hash) ?? []), command]);
    }
  }

  /** The command with a name as a client has sent it, in any case. Creates no string. */
  named(name: Uint8Array): Command | undefined {
    const similar = name.length > maxNameBytes ? undefined : this.#byHash.get(hashOf(name));
    if (similar) for (const command of similar) if (isName(name, command.name)) return command;
    return undefined;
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

function isName(given: Uint8Array, name: string): boolean {
  if (given.length !== name.length) return false;
  for (let at = 0; at < given.length; at++) if (toLowerCase(given[at]!) !== name.charCodeAt(at)) return false;
  return true;
}
