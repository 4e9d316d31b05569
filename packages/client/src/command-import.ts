import { type Command, Option } from 'commander';
import { isUrl, parseSourceUrl, type SourceUrl } from './import/source-url.js';

/** The files of TLS for one side. */
export interface TlsFiles {
  readonly caFile: string | undefined;
  readonly certFile: string | undefined;
  readonly keyFile: string | undefined;
  readonly serverName: string | undefined;
}

export interface ImportAction {
  readonly kind: 'import';
  /** Empty if there is a `url`. */
  readonly files: readonly string[];
  readonly url: SourceUrl | undefined;
  readonly sourceTls: TlsFiles;
  readonly isDryRun: boolean;
  readonly isFollowing: boolean;
  readonly maySync: boolean;
  /** What happens if the cluster has keys. */
  readonly existing: 'refuse' | 'replace' | 'merge';
}

type Flags = Partial<Record<'dryRun' | 'follow' | 'sync' | 'replace' | 'merge', boolean>> &
  Partial<Record<'sourceCaFile' | 'sourceCertFile' | 'sourceKeyFile' | 'sourceServerName', string>>;

/** `command` adds a command to the program. `act` receives the requested action. */
export function addImportCommand(
  command: (name: string, description: string) => Command,
  act: (action: ImportAction) => void,
): void {
  command(
    'import <source...>',
    'copy the data of Redis or Valkey: RDB files, - for standard input, or redis://[[user]:password@]host[:port], with rediss:// for TLS',
  )
    .option('--dry-run', 'write nothing; tell what would be left out, and the memory needed')
    .addOption(
      new Option('--follow', 'also copy the changes of the server until Ctrl-C, then compare both sides').conflicts(
        'dryRun',
      ),
    )
    .option('--no-sync', 'with --follow: do not connect as a replica, for which the source may fork')
    .option('--replace', 'delete all keys and functions of the cluster first; otherwise it must be empty')
    .addOption(
      new Option('--merge', 'keep the keys of the cluster, unless the source has the same').conflicts('replace'),
    )
    .option('--source-ca-file <file>', 'trust these certificate authorities for the source (PEM)')
    .option('--source-cert-file <file>', 'the client certificate for the source (PEM)')
    .option('--source-key-file <file>', 'the key of that certificate (PEM)')
    .option('--source-server-name <name>', "the name in the source's certificates, if it differs from the host name")
    .action((sources: string[], flags: Flags, self: Command) => {
      const { sourceCaFile: caFile, sourceCertFile: certFile, sourceKeyFile: keyFile } = flags;
      const sourceTls = { caFile, certFile, keyFile, serverName: flags.sourceServerName };
      const given = sources.find(isUrl);
      const url = given === undefined ? undefined : parseSourceUrl(given);
      if (url && sources.length > 1) self.error('error: give files or one URL; any node of a cluster names the others');
      if (flags.follow && !url) self.error('error: --follow needs a running server, such as redis://old-host:6379');
      if (!url?.isTls && Object.values(sourceTls).some((value) => value !== undefined))
        self.error('error: the flags for the TLS of the source need a URL with rediss://');
      if ((certFile === undefined) !== (keyFile === undefined))
        self.error('error: --source-cert-file and --source-key-file must be used together');
      act({
        kind: 'import',
        files: url ? [] : sources,
        url,
        sourceTls,
        isDryRun: flags.dryRun ?? false,
        isFollowing: flags.follow ?? false,
        maySync: flags.sync ?? true,
        existing: flags.replace ? 'replace' : flags.merge ? 'merge' : 'refuse',
      });
    });
}
