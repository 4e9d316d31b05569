import type { Clock } from '#base';
import { RespEncoded, type RespReply } from '#protocol/commands';
import { keywordOf } from '../syntax/arguments.ts';
import { formatQuotedLine } from '../syntax/quoted.ts';
import { subcommandFlags } from '../syntax/subcommand-flags.ts';

type Arguments = readonly Uint8Array[];

/** The parts of a client that monitors use. */
interface MonitorClient {
  readonly address: string;
  readonly database: number;
  readonly push: (reply: RespReply) => boolean;
  readonly server: { readonly clock: Pick<Clock, 'wallMs'> };
}

/** Commands that are hidden from monitors, as in Redis. Subcommands with the `admin` flag are also hidden. */
const hiddenCommands: ReadonlySet<string> = new Set(['monitor', 'reset', 'sync', 'replconf']);

const redacted = Buffer.from('(redacted)');

/** The clients that have sent MONITOR. They see the commands from every client on this node. */
export class Monitors {
  readonly #clients = new Set<MonitorClient>();
  /** Called when the first monitor is added or the last monitor is removed. */
  onChange: () => void = () => {};

  get isOn(): boolean {
    return this.#clients.size > 0;
  }

  has(client: MonitorClient): boolean {
    return this.#clients.has(client);
  }

  add(client: MonitorClient): void {
    this.#clients.add(client);
    if (this.#clients.size === 1) this.onChange();
  }

  delete(client: MonitorClient): void {
    const wasMonitor = this.#clients.delete(client);
    if (wasMonitor && !this.isOn) this.onChange();
  }

  /** Reports a client's command, with the arguments as they were sent. */
  report(
    { name }: { readonly name: string },
    args: Arguments,
    client: MonitorClient,
    database: number = client.database,
  ): void {
    if (!this.isOn || isHidden(name, args)) return;
    const { address, server } = client;
    this.#send(args, `${database} ${address}`, server.clock.wallMs());
  }

  /** Reports a command that a script has called. */
  reportScriptCall(args: Arguments, database: number, wallMs: number): void {
    if (this.isOn) this.#send(args, `${database} lua`, wallMs);
  }

  #send(args: Arguments, origin: string, wallMs: number): void {
    const seconds = (wallMs / 1_000).toFixed(6);
    const line = new RespEncoded([formatQuotedLine(`+${seconds} [${origin}]`, withoutSecrets(args))]);
    for (const client of this.#clients) client.push(line);
  }
}

function isHidden(name: string, args: Arguments): boolean {
  return hiddenCommands.has(name) || subcommandFlags(name, keywordOf(args[1]).toLowerCase()).includes('admin');
}

/** Redacts tokens in AUTH and HELLO. A malformed HELLO can have its token anywhere, so only safe words are kept. */
function withoutSecrets(args: Arguments): Arguments {
  const name = keywordOf(args[0]);
  if (name === 'AUTH') return [args[0]!, redacted];
  if (name !== 'HELLO') return args;
  // Keep the command name and the one-digit protocol version.
  const safeArgs = args.map((arg, at) => (at === 0 || (at === 1 && arg.length === 1) ? arg : redacted));
  for (let at = 2; at < args.length;) {
    const option = keywordOf(args[at]);
    if (option !== 'AUTH' && option !== 'SETNAME') break;
    safeArgs[at] = args[at]!;
    if (option === 'SETNAME' && at + 1 < args.length) safeArgs[at + 1] = args[at + 1]!;
    // Skip `AUTH username password` or `SETNAME name`.
    at += option === 'AUTH' ? 3 : 2;
  }
  return safeArgs;
}
