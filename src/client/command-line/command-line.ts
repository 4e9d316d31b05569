import { Command, Option } from 'commander';
import {
  ArgumentError,
  type CompletedCommand,
  clientCommandAdvice,
  completionScript,
  completionShells,
  parseSize,
  suggestFlagForArgument,
  withFlagAdvice,
  withoutSecrets,
} from '#base';
import { databaseCount, ReadLevel } from '#protocol';
import type { ConditionOptions } from '../options/write-options.ts';
import type { SaveLevel } from '../output/format.ts';
import { addBackupCommands, type BackupAction } from './command-backup.ts';
import {
  addExportCommand,
  addImportCommand,
  type ExportAction,
  type ImportAction,
  type TlsFiles,
} from './command-import.ts';
import { addKeyCommands, type KeyAction } from './command-keys.ts';
import { countParser, durationOption, levelOption, parseRevision, parseTtl, sizeParser } from './command-values.ts';
import { epilogue } from './help.ts';
import { normalizeArguments } from './raw-arguments.ts';

/** The options that all commands share. */
export interface Connection extends TlsFiles {
  readonly addresses: readonly string[];
  /** The data directory of an embedded node on this machine. Overrides `addresses`. */
  readonly dataDir?: string;
  /** Whether no address was given, in which case the client may look for an embedded node. */
  readonly isDefaultAddress?: true;
  readonly database?: number;
  readonly timeoutMs: number;
  readonly isJson: boolean;
  readonly token: string | undefined;
  readonly tokenFile: string | undefined;
  readonly isTls: boolean;
}

/** A parsed `dcache-client` command and its arguments. */
export type Action =
  | { readonly kind: 'get'; readonly key: string; readonly level: ReadLevel | undefined }
  | {
      readonly kind: 'set';
      readonly key: string;
      /** If this and `file` are undefined, the value is read from standard input, which must not be empty. */
      readonly value: string | undefined;
      /** The file that contains the value, or `-` for standard input. Empty contents are allowed. */
      readonly file: string | undefined;
      readonly ttlMs: number | undefined;
      readonly conditions: ConditionOptions;
    }
  | { readonly kind: 'delete'; readonly key: string; readonly ifRevision: number | undefined }
  | KeyAction
  | ImportAction
  | ExportAction
  | { readonly kind: 'redis'; readonly words: readonly string[] }
  | BackupAction
  | { readonly kind: 'servers' }
  | { readonly kind: 'status' }
  | { readonly kind: 'callers' }
  | { readonly kind: 'slow' }
  | { readonly kind: 'set-max-bytes'; readonly maxBytes: number }
  | { readonly kind: 'ui' }
  | { readonly kind: 'transfer-leadership'; readonly to: string | undefined }
  | { readonly kind: 'leave'; readonly id: string }
  | { readonly kind: 'snapshot-save'; readonly file: string; readonly level: SaveLevel }
  | { readonly kind: 'snapshot-restore'; readonly file: string; readonly replace: boolean }
  /** The completion script for a shell. */
  | { readonly kind: 'completion'; readonly script: string }
  | {
      readonly kind: 'bench';
      readonly durationMs: number;
      readonly clients: number;
      readonly keys: number;
      readonly valueBytes: number;
      readonly readPercent: number;
      readonly level: ReadLevel | undefined;
    };

export interface Request {
  readonly connection: Connection;
  readonly action: Action;
}

/** The exit codes. Append only: scripts depend on them. */
export const ExitCode = {
  ok: 0,
  /** The server rejected the request, or another error occurred. See the message. */
  error: 1,
  usage: 2,
  /** The key or member does not exist. */
  notFound: 3,
  /** A write's condition was not met. */
  preconditionFailed: 4,
  /** No server was reachable or responded in time. Nothing was done. */
  unavailable: 5,
  /** The write may or may not have been applied. */
  unknownOutcome: 6,
  /** An import or export skipped some data, its source and target differ, or entries of a restore did not fit. */
  incomplete: 7,
} as const;
export type ExitCode = (typeof ExitCode)[keyof typeof ExitCode];

/** Minimum benchmark duration. A shorter run would mostly measure warm-up. */
const minBenchMs = 100;
/** The largest value size that a server can be configured for. */
const maxValueBytes = 32 * 1_048_576;

type AddCommand = (name: string, description: string) => Command;
type OnAction = (action: Action) => void;

/** Parses the command line. Throws a `CommanderError` after it has printed the help or an error. */
export function parseCommandLine(args: readonly string[], version: string): Request {
  let action: Action | undefined;
  const onAction: OnAction = (parsed) => {
    action = parsed;
  };
  const program = createProgram(version, onAction);
  // The `preAction` hook rejects excess arguments, with a more helpful message than Commander has.
  const command = (name: string, description: string): Command =>
    program.command(name).description(description).allowExcessArguments(true);

  addEntryCommands(program, command, onAction);
  addKeyCommands(command, onAction);
  command(
    'redis <command> [arguments...]',
    'send a Redis command and print the reply; put any flags before the command',
  ).action((name: string, rest: string[]) => {
    onAction({ kind: 'redis', words: [name, ...rest] });
  });
  addAdminCommands(program, command, onAction);
  addBackupCommands(command, onAction);
  addImportCommand(command, onAction);
  addExportCommand(command, onAction);
  addBenchCommand(command, onAction);
  command('completion <shell>', `print a shell completion script: ${completionShells.join(', ')}`).action(
    (shell: string) => {
      if (!completionShells.includes(shell))
        program.error(`error: the shell must be one of ${completionShells.join(', ')}`);
      onAction({ kind: 'completion', script: completionScript(shell, toCompletion(program)) });
    },
  );

  program.parse(normalizeArguments(args, program), { from: 'user' });
  return { connection: toConnection(program), action: action! };
}

/** Creates the program with its global options, but without commands. */
function createProgram(version: string, onAction: OnAction): Command {
  const program: Command = new Command('dcache-client')
    .description('Reads and writes keys, and manages a dcache cluster.')
    .version(version)
    .usage('[options] [command]')
    .addOption(
      new Option('--addr <host:port>', 'RPC address of any server, or a comma-separated list of addresses')
        .default('localhost:9200')
        .env('DCACHE_CLIENT_ADDR'),
    )
    .option('--data-dir <directory>', 'connect to the running embedded node that uses this data directory')
    .addOption(durationOption('--timeout <time>', 'timeout per request, such as 500ms or 10s', 10_000))
    .option('--db <number>', 'Redis database for get, scan and redis (default: 0)', countParser(databaseCount - 1, 0))
    .option('--json', 'print JSON, with values in base64')
    .addOption(new Option('--token <token>', 'authentication token').env('DCACHE_TOKEN'))
    .option('--token-file <file>', 'read the authentication token from this file')
    .option('--tls', "use TLS and trust the system's certificate authorities")
    .addOption(
      new Option('--tls-ca-file <file>', 'use TLS and trust these certificate authorities (PEM)').env(
        'DCACHE_CLIENT_CA_FILE',
      ),
    )
    .option('--tls-cert-file <file>', 'client certificate for mTLS (PEM)')
    .option('--tls-key-file <file>', 'private key for the client certificate (PEM)')
    .option('--tls-server-name <name>', 'name to expect in server certificates, if it differs from the host name')
    .addOption(new Option('--get-servers', 'same as the servers command'))
    .addOption(new Option('--key <key>', 'same as the set command, reading the value from standard input'))
    .helpOption('-h, --help', 'show this help')
    .addHelpText('after', epilogue)
    .allowExcessArguments(true)
    .exitOverride()
    // Commander uses a different message prefix, and prints suggestions on a second line.
    .configureOutput({
      outputError: (text, write) =>
        write(
          withoutSecrets(withFlagAdvice(text, program))
            .replace(/^error: /, 'dcache-client: ')
            .replace('\n(', ' ('),
        ),
    })
    .hook('preAction', (_, command) => {
      const { args: actualArgs, registeredArguments: declaredArgs } = command;
      const excess = declaredArgs.at(-1)?.variadic ? undefined : actualArgs[declaredArgs.length];
      if (command === program || excess === undefined) return;
      const flag = suggestFlagForArgument(excess, command);
      const advice = flag ? `use ${flag}` : `usage: dcache-client ${command.name()} ${command.usage()}`;
      program.error(`error: unexpected argument '${excess}'; ${advice}`);
    })
    .action(() => {
      const [unknownCommand] = program.args;
      if (unknownCommand !== undefined)
        program.error(`error: unknown command '${unknownCommand}'; ${clientCommandAdvice(unknownCommand)}`);
      const { getServers, key } = program.opts<{ getServers?: boolean; key?: string }>();
      if (getServers && key === undefined) onAction({ kind: 'servers' });
      else if (!getServers && key !== undefined)
        onAction({ kind: 'set', key, value: undefined, file: '-', ttlMs: undefined, conditions: {} });
      else program.error('error: specify a command, or either --get-servers or --key KEY; see --help');
    });
  return program;
}

/** Defines `get`, `set` and `delete`. */
function addEntryCommands(program: Command, command: AddCommand, onAction: OnAction): void {
  command('get <key>', "print a key's value; exits with code 3 if the key does not exist")
    .addOption(levelOption())
    .action((key: string, { consistency }: { consistency?: ReadLevel }) => {
      onAction({ kind: 'get', key, level: consistency });
    });
  command(
    'set <key> [value]',
    "set a key; without a value or --file, reads standard input, which must not be empty; use '' for an empty value",
  )
    .option('--file <file>', 'read the value from this file, which may be empty; - for standard input')
    .option('--ttl <time>', 'TTL, such as 30s, 10m or 7d; none for no expiry', parseTtl)
    .option('--if-absent', 'only if the key does not exist')
    .option('--if-present', 'only if the key exists')
    .option('--if-revision <revision>', 'only if the key has this revision (compare-and-swap)', parseRevision)
    .action((key: string, value: string | undefined, options: ConditionOptions & { ttl?: number; file?: string }) => {
      const { ttl, file, ...conditions } = options;
      if (value !== undefined && file !== undefined) program.error('error: specify a value or --file, not both');
      if (Object.keys(conditions).length > 1)
        program.error('error: specify only one of --if-absent, --if-present and --if-revision');
      onAction({ kind: 'set', key, value, file, ttlMs: ttl, conditions: conditions as ConditionOptions });
    });
  command('delete <key>', 'delete a key; exits with code 3 if the key does not exist')
    .option('--if-revision <revision>', 'only if the key has this revision (compare-and-swap)', parseRevision)
    .action((key: string, { ifRevision }: ConditionOptions) => {
      onAction({ kind: 'delete', key, ifRevision });
    });
}

function addAdminCommands(program: Command, command: AddCommand, onAction: OnAction): void {
  command('ui', "enable the local embedded node's web UI and print its URL").action(() => {
    onAction({ kind: 'ui' });
  });
  command('servers', 'list the servers in the cluster, one per line').action(() => {
    onAction({ kind: 'servers' });
  });
  command('status', 'print the state of each server: role, log indexes, entries, memory, backup lag').action(() => {
    onAction({ kind: 'status' });
  });
  command('callers', 'show the requests and the hit ratio of each token, and the busiest addresses').action(() => {
    onAction({ kind: 'callers' });
  });
  command('slow', 'show the slowest requests of the last ten minutes, with their callers and causes').action(() => {
    onAction({ kind: 'slow' });
  });
  command('set-max-bytes <size>', "change the cluster's memory limit, as in 512mb").action((size: string) => {
    const maxBytes = parseSize(size);
    if (maxBytes === undefined)
      throw new ArgumentError(`size must be a size such as 512mb, got ${JSON.stringify(size)}`);
    onAction({ kind: 'set-max-bytes', maxBytes });
  });
  command(
    'transfer-leadership [id]',
    'transfer leadership to another voter; defaults to the voter with the most complete log',
  ).action((to: string | undefined) => {
    onAction({ kind: 'transfer-leadership', to });
  });
  command(
    'leave <id>',
    'remove a member from the cluster; a running member shuts down, and a failed member is forgotten',
  ).action((id: string) => {
    onAction({ kind: 'leave', id });
  });
  command('snapshot-save <file>', 'save a consistent copy of all entries to a file; - for standard output')
    .addOption(
      new Option(
        '--consistency <level>',
        'linearizable includes all acknowledged writes and requires a quorum; local saves what the server at --addr has applied and works without a quorum, but may miss the latest acknowledged writes',
      )
        .choices([ReadLevel.linearizable, ReadLevel.local] satisfies SaveLevel[])
        .default(ReadLevel.linearizable),
    )
    .action((file: string, { consistency }: { consistency: SaveLevel }) => {
      // After a disaster, the snapshots of the remaining servers are compared, so each snapshot must come from a known
      // server.
      if (consistency === ReadLevel.local && program.opts<{ addr: string }>().addr.includes(','))
        program.error('error: --consistency local saves the data of one server; specify only one address in --addr');
      onAction({ kind: 'snapshot-save', file, level: consistency });
    });
  command('snapshot-restore <file>', 'restore a snapshot file to the cluster; - for standard input')
    .option('--replace', 'delete all existing entries first; otherwise the cluster must be empty')
    .action((file: string, { replace }: { replace?: boolean }) => {
      onAction({ kind: 'snapshot-restore', file, replace: replace ?? false });
    });
}

interface BenchFlags {
  readonly duration: number;
  readonly clients: number;
  readonly keys: number;
  readonly valueBytes: number;
  readonly reads: number;
  readonly consistency?: ReadLevel;
}

function addBenchCommand(command: AddCommand, onAction: OnAction): void {
  command('bench', 'measure throughput and latency; writes expiring keys with the prefix dcache-bench-')
    .addOption(durationOption('--duration <time>', 'how long to run; at least 100ms', 5_000, minBenchMs))
    .option('--clients <count>', 'number of concurrent operations', countParser(10_000), 32)
    .option('--keys <count>', 'number of keys', countParser(10_000_000), 1_000)
    .option('--value-bytes <bytes>', 'size of each value', sizeParser(maxValueBytes), 100)
    .option('--reads <percent>', 'percentage of reads, 0 to 100', countParser(100, 0), 80)
    .addOption(levelOption())
    .action((options: BenchFlags) => {
      const { duration: durationMs, clients, keys, valueBytes, reads, consistency } = options;
      onAction({ kind: 'bench', durationMs, clients, keys, valueBytes, readPercent: reads, level: consistency });
    });
}

function toCompletion(command: Command): CompletedCommand {
  return {
    name: command.name(),
    description: command.description(),
    flags: command.options
      .filter((option) => option.long)
      .map(({ long, description, required, optional, argChoices = [] }) => {
        return { name: long!, description, takesValue: required || optional, choices: argChoices };
      }),
    commands: command.commands.map(toCompletion),
  };
}

/** Validates the global options and returns them. Throws a `CommanderError` if they conflict. */
function toConnection(program: Command): Connection {
  const options = program.opts<
    Record<string, string | undefined> & { timeout: number; json?: boolean; tls?: boolean }
  >();
  const { token, tokenFile, tlsCaFile, tlsCertFile, tlsKeyFile, tlsServerName } = options as Record<
    string,
    string | undefined
  >;
  if ((tlsCertFile === undefined) !== (tlsKeyFile === undefined))
    program.error('error: --tls-cert-file and --tls-key-file must be used together');
  const isTokenInEnvironment = program.getOptionValueSource('token') === 'env';
  if (token !== undefined && tokenFile !== undefined && !isTokenInEnvironment)
    program.error('error: specify --token or --token-file, not both');
  const dataDir = options['dataDir'];
  if (dataDir !== undefined && program.getOptionValueSource('addr') === 'cli')
    program.error('error: specify --addr or --data-dir, not both');
  return {
    ...(dataDir !== undefined && { dataDir }),
    ...(program.getOptionValueSource('addr') === 'default' && { isDefaultAddress: true }),
    ...(options['db'] !== undefined && { database: Number(options['db']) }),
    addresses: (options['addr'] ?? '').split(',').filter((part) => part !== ''),
    timeoutMs: options.timeout,
    isJson: options.json ?? false,
    // Scripts often set a variable to an empty string if there is no value.
    token: isTokenInEnvironment && token === '' ? undefined : token,
    tokenFile,
    isTls:
      (options.tls ?? false) || tlsCaFile !== undefined || tlsCertFile !== undefined || tlsServerName !== undefined,
    caFile: tlsCaFile,
    certFile: tlsCertFile,
    keyFile: tlsKeyFile,
    serverName: tlsServerName,
  };
}
