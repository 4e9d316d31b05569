import type { Clock } from '@dcache/base';
import { type RespReply, RespSimple } from '@dcache/protocol/commands';
import { nameOf } from '@dcache/state';
import { word } from '../syntax/arguments.js';
import { subcommandFlags } from '../syntax/subcommand-flags.js';

type Arguments = readonly Uint8Array[];

/** The parts of a client that monitors use. */
interface Monitored {
  readonly address: string;
  readonly database: number;
  readonly push: (reply: RespReply) => boolean;
  readonly server: { readonly clock: Pick<Clock, 'wallMs'> };
}

/** Commands that monitors do not see, as in Redis. Subcommands with the flag `admin` are also hidden. */
const hidden: ReadonlySet<string> = new Set(['monitor', 'reset', 'sync', 'replconf']);

const redacted = Buffer.from('(redacted)');
const escapes: Readonly<Record<string, string>> = {
  '\n': '\\n',
  '\r': '\\r',
  '\t': '\\t',
  '\x07': '\\a',
  '\b': '\\b',
  '"': '\\"',
  '\\': '\\\\',
};

/** The clients that have sent MONITOR. They see the commands of all clients of this node. */
export class Monitors {
  readonly #clients = new Set<Monitored>();
  /** Called when the first monitor begins or the last one ends. */
  onChange: () => void = () => {};

  get isOn(): boolean {
    return this.#clients.size > 0;
  }

  has(client: Monitored): boolean {
    return this.#clients.has(client);
  }

  add(client: Monitored): void {
    this.#clients.add(client);
    if (this.#clients.size === 1) this.onChange();
  }

  delete(client: Monitored): void {
    if (this.#clients.delete(client) && !this.isOn) this.onChange();
  }

  /** Reports a command of a client, with its arguments as the client sent them. */
  tell(
    { name }: { readonly name: string },
    args: Arguments,
    client: Monitored,
    database: number = client.database,
  ): void {
    if (!this.isOn || isHidden(name, args)) return;
    const { address, server } = client;
    this.#send(args, `${database} ${address}`, server.clock.wallMs());
  }

  /** Reports a command that a script has called. */
  tellOfScript(args: Arguments, database: number, wallMs: number): void {
    if (this.isOn) this.#send(args, `${database} lua`, wallMs);
  }

  #send(args: Arguments, origin: string, wallMs: number): void {
    const seconds = (wallMs / 1_000).toFixed(6);
    const line = new RespSimple(`${seconds} [${origin}] ${withoutSecrets(args).map(quoted).join(' ')}`);
    for (const client of this.#clients) client.push(line);
  }
}

function isHidden(name: string, args: Arguments): boolean {
  return hidden.has(name) || subcommandFlags(name, word(args[1]).toLowerCase()).includes('admin');
}

function withoutSecrets(args: Arguments): Arguments {
  const name = word(args[0]);
  if (name === 'AUTH') return [args[0]!, redacted];
  const login = name === 'HELLO' ? args.findIndex((one) => word(one) === 'AUTH') : -1;
  return login === -1 ? args : args.map((one, at) => (at === login + 1 || at === login + 2 ? redacted : one));
}

/** All bytes that are not printable ASCII characters are escaped. */
export function quoted(argument: Uint8Array): string {
  const text = nameOf(argument);
  const escaped = text.replaceAll(
    /[^ !#-[\]-~]/g,
    (one) => escapes[one] ?? `\\x${one.charCodeAt(0).toString(16).padStart(2, '0')}`,
  );
  return `"${escaped}"`;
}
