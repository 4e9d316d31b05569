import { type Command, Option } from 'commander';
import { isUrl, parseSourceUrl, type SourceUrl } from '../redis/source-url.ts';

/** The TLS settings given on the command line, either for the cluster or for a Redis server. */
export interface TlsFiles {
  readonly caFile: string | undefined;
  readonly certFile: string | undefined;
  readonly keyFile: string | undefined;
  readonly serverName: string | undefined;
}

export interface ImportAction {
  readonly kind: 'import';
  /** The files to import. Empty if `url` is set. */
  readonly files: readonly string[];
  readonly url: SourceUrl | undefined;
  readonly urlTls: TlsFiles;
  readonly isDryRun: boolean;
  readonly isFollowing: boolean;
  /** Whether `--follow` may connect to the source as a replica. False with `--no-sync`. */
  readonly maySync: boolean;
  /** What to do if the target already contains keys. */
  readonly existing: 'refuse' | 'replace' | 'merge';
}

/** Copies the cluster's data to the Redis server at `url`. */
export interface ExportAction extends Pick<ImportAction, 'urlTls' | 'isFollowing' | 'existing'> {
  readonly kind: 'export';
  readonly url: SourceUrl;
}

/** The Redis server's role: the source of an import, or the target of an export. */
type Side = 'source' | 'target';

type Flags = Partial<Record<'dryRun' | 'follow' | 'sync' | 'replace' | 'merge', boolean>> &
  Partial<Record<`${Side}${'CaFile' | 'CertFile' | 'KeyFile' | 'ServerName'}`, string>>;

/** Defines the `import` command. `command` adds a command to the program. `onAction` receives the requested action. */
export function addImportCommand(
  command: (name: string, description: string) => Command,
  onAction: (action: ImportAction) => void,
): void {
  const importCommand = command(
    'import <source...>',
    'import Redis or Valkey data from RDB files, standard input (-), or redis://[[user]:password@]host[:port]; use rediss:// for TLS',
  )
    .option('--dry-run', 'report what would be skipped and how much memory is needed, without writing anything')
    .addOption(
      new Option('--follow', 'keep copying changes until you press Ctrl-C, then compare source and target').conflicts(
        'dryRun',
      ),
    )
    .option('--no-sync', 'with --follow: do not connect as a replica; a replica can make the source fork a process');
  addCopyOptions(importCommand, 'source').action((sources: string[], flags: Flags, self: Command) => {
    const urlText = sources.find(isUrl);
    const url = urlText === undefined ? undefined : parseSourceUrl(urlText);
    if (url && sources.length > 1)
      self.error('error: specify either files or a single URL; for a cluster, the URL of any node is enough');
    if (flags.follow && !url)
      self.error('error: --follow requires the URL of a running server, such as redis://old-host:6379');
    onAction({
      kind: 'import',
      files: url ? [] : sources,
      url,
      ...parseCopyOptions(self, 'source', url),
      isDryRun: flags.dryRun ?? false,
      maySync: flags.sync ?? true,
    });
  });
}

export function addExportCommand(
  command: (name: string, description: string) => Command,
  onAction: (action: ExportAction) => void,
): void {
  const exportCommand = command(
    'export <url>',
    'export all data to Redis or Valkey at redis://[[user]:password@]host[:port] or rediss://, then compare source and target',
  ).option('--follow', 'keep copying changes until you press Ctrl-C, then compare source and target');
  addCopyOptions(exportCommand, 'target').action((text: string) => {
    const url = parseSourceUrl(text, 'the target');
    if (url.database)
      exportCommand.error(
        'error: the URL must not include a database, because keys are exported to their original databases',
      );
    onAction({ kind: 'export', url, ...parseCopyOptions(exportCommand, 'target', url) });
  });
}

function addCopyOptions(command: Command, side: Side): Command {
  const target = side === 'source' ? 'the cluster' : 'the target';
  const scope = side === 'source' ? '' : ', but only in databases that the source uses';
  return command
    .option('--replace', `delete all keys and functions in ${target} first${scope}; otherwise ${target} must be empty`)
    .addOption(
      new Option('--merge', `keep existing keys in ${target}; source keys overwrite keys with the same name`).conflicts(
        'replace',
      ),
    )
    .option(`--${side}-ca-file <file>`, `trust these certificate authorities for the ${side} (PEM)`)
    .option(`--${side}-cert-file <file>`, `client certificate for the ${side} (PEM)`)
    .option(`--${side}-key-file <file>`, 'private key for the client certificate (PEM)')
    .option(
      `--${side}-server-name <name>`,
      `name to expect in the ${side}'s certificates, if it differs from the host name`,
    );
}

function parseCopyOptions(
  command: Command,
  side: Side,
  url: SourceUrl | undefined,
): Omit<ExportAction, 'kind' | 'url'> {
  const flags = command.opts<Flags>();
  const urlTls = {
    caFile: flags[`${side}CaFile`],
    certFile: flags[`${side}CertFile`],
    keyFile: flags[`${side}KeyFile`],
    serverName: flags[`${side}ServerName`],
  };
  if (!url?.isTls && Object.values(urlTls).some((value) => value !== undefined))
    command.error(`error: the ${side} TLS flags require a rediss:// URL`);
  if ((urlTls.certFile === undefined) !== (urlTls.keyFile === undefined))
    command.error(`error: --${side}-cert-file and --${side}-key-file must be used together`);
  let existing: ImportAction['existing'] = 'refuse';
  if (flags.replace) existing = 'replace';
  else if (flags.merge) existing = 'merge';
  return { urlTls, isFollowing: flags.follow ?? false, existing };
}
