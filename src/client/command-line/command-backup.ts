import { type Command, InvalidArgumentError, Option } from 'commander';
import { durationMs } from '#base';

/**
 * Operations on the continuous backup at `url`, which defaults to the local application's backup. A server is required
 * only for a restore where `to` is undefined.
 */
export type BackupAction =
  | { readonly kind: 'backup-list'; readonly url: string | undefined }
  | { readonly kind: 'backup-check'; readonly url: string | undefined; readonly atMs: number | undefined }
  | {
      readonly kind: 'backup-restore';
      readonly url: string | undefined;
      readonly atMs: number | undefined;
      readonly to: string | undefined;
      readonly replace: boolean;
    };

/** Defines the backup commands. `command` adds a command to the program. `onAction` receives the requested action. */
export function addBackupCommands(
  command: (name: string, description: string) => Command,
  onAction: (action: BackupAction) => void,
): void {
  const atOption = (): Option =>
    new Option(
      '--at <time>',
      'point in time, such as 2030-01-31T14:05:00Z, or 10m for ten minutes ago (default: latest)',
    ).argParser((text) => parsePointInTime(text, Date.now()));
  command(
    'backup-list [url]',
    'list the snapshots and latest state of the backup at s3://bucket/prefix or file:///directory',
  ).action((url: string | undefined) => onAction({ kind: 'backup-list', url }));
  command(
    'backup-check [url]',
    'verify a backup by reading all its objects and rebuilding its state; with --at, verify only that point in time',
  )
    .addOption(atOption())
    .action((url: string | undefined, options: { at?: number }) =>
      onAction({ kind: 'backup-check', url, atMs: options.at }),
    );
  command('backup-restore [url]', 'restore a backup to the cluster; use --at for point-in-time recovery')
    .addOption(atOption())
    .option(
      '--to <url>',
      'restore into the backup at <url> instead of a cluster, replacing its latest state; <url> may be the source backup, and no server is required',
    )
    .option('--replace', 'replace existing data; otherwise the cluster or the --to location must be empty')
    .action((url: string | undefined, options: { at?: number; to?: string; replace?: true }) =>
      onAction({ kind: 'backup-restore', url, atMs: options.at, to: options.to, replace: options.replace ?? false }),
    );
}

/**
 * Parses a timestamp or an age to Unix milliseconds. A timestamp must include its time zone, because a server's log and
 * an operator's shell often use different zones.
 */
export function parsePointInTime(text: string, nowMs: number): number {
  // Captures the date, the time of day, and the hours and minutes of the zone offset.
  const timestampPattern =
    /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d(?::\d\d(?:[.,]\d+)?)?) ?(?:Z|UTC|GMT|([+-]\d\d)(?::?(\d\d))?)$/i;
  const [, day, timeOfDay = '', offsetHours = '+00', offsetMinutes = '00'] = timestampPattern.exec(text.trim()) ?? [];
  const timeMs = Date.parse(`${day}T${timeOfDay.replace(',', '.')}${offsetHours}:${offsetMinutes}`);
  // `Date.parse` treats February 30 as a day in March.
  if (day && !Number.isNaN(timeMs) && new Date(day).toISOString().startsWith(day)) return timeMs;
  const age = text.trim().replace(/ ago$/, '');
  // An age must have a unit.
  const agoMs = /^\d.*[a-z]$/.test(age) ? durationMs(age) : undefined;
  if (agoMs !== undefined) return Math.max(0, nowMs - agoMs);
  throw new InvalidArgumentError(
    'it must be a timestamp with a time zone, such as 2030-01-31T14:05:00Z or 2030-01-31T15:05+01:00, or an age such as 10m.',
  );
}
