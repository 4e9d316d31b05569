import type { Command } from 'commander';
import type { ReadLevel } from '#protocol';
import { levelOption, parseInt64, parseTtl } from './command-values.ts';

/**
 * The key commands other than `get`, `set` and `delete`. `isNull` is the `--null` flag, which terminates each printed
 * key with a null byte.
 */
export type KeyAction =
  | {
      readonly kind: 'increment';
      readonly key: string;
      readonly amount: bigint;
      readonly ttlMs: number | undefined;
    }
  | { readonly kind: 'touch'; readonly key: string; readonly ttlMs: number }
  | { readonly kind: 'scan'; readonly prefix: string; readonly level: ReadLevel | undefined; readonly isNull: boolean }
  | { readonly kind: 'delete-prefix'; readonly prefix: string }
  | {
      readonly kind: 'watch';
      readonly prefix: string;
      readonly position: string | undefined;
      readonly isNull: boolean;
    };

const nullDescription =
  'print keys unquoted and null-terminated, for xargs -0; by default, keys that contain a newline are quoted';

/**
 * Defines the commands in `KeyAction`. `command` adds a command to the program. `onAction` receives the requested
 * action.
 */
export function addKeyCommands(
  command: (name: string, description: string) => Command,
  onAction: (action: KeyAction) => void,
): void {
  command('increment <key>', 'increment a counter and print its new value; a missing key counts as 0')
    .option('--by <amount>', 'amount to add; may be negative (default: 1)', parseInt64)
    .option('--ttl <time>', 'TTL if the key is created, such as 30s; an existing key keeps its TTL', parseTtl)
    .action((key: string, { by = 1n, ttl }: { by?: bigint; ttl?: number }) => {
      onAction({ kind: 'increment', key, amount: by, ttlMs: ttl });
    });
  command(
    'touch <key> <ttl>',
    "set a key's TTL (none for no expiry); exits with code 3 if the key does not exist",
  ).action((key: string, ttl: string) => onAction({ kind: 'touch', key, ttlMs: parseTtl(ttl) }));
  command('scan [prefix]', 'list the keys with this prefix, one per line, in no particular order')
    .addOption(levelOption())
    .option('--null', nullDescription)
    .action((prefix: string | undefined, options: { consistency?: ReadLevel; null?: true }) => {
      onAction({ kind: 'scan', prefix: prefix ?? '', level: options.consistency, isNull: options.null ?? false });
    });
  command('watch [prefix]', 'print changes to keys with this prefix, one per line, until interrupted')
    .option('--from <position>', 'resume after a position printed by an earlier watch --json')
    .option('--null', nullDescription)
    .action((prefix: string | undefined, options: { from?: string; null?: true }) => {
      onAction({ kind: 'watch', prefix: prefix ?? '', position: options.from, isNull: options.null ?? false });
    });
  command('delete-prefix <prefix>', 'delete all keys with this prefix and print how many were deleted').action(
    (prefix: string) => onAction({ kind: 'delete-prefix', prefix }),
  );
}
