import type { ReadLevel } from '@dcache/protocol';
import type { Command } from 'commander';
import { integer, levelOption, timeToLive } from './command-values.js';

/** Operations on keys, other than reading, writing and deleting a single one. */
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
  'print each key unquoted and followed by a null byte, as for xargs -0; otherwise a key with a line feed is quoted';

/** `command` adds a command to the program. `act` receives the requested action. */
export function addKeyCommands(
  command: (name: string, description: string) => Command,
  act: (action: KeyAction) => void,
): void {
  command('increment <key>', 'add to a number, and print the sum; a missing key counts as 0')
    .option('--by <amount>', 'the amount to add; it may be negative', integer, 1n)
    .option('--ttl <time>', 'TTL of a new key, such as 30s; an existing key keeps its own', timeToLive)
    .action((key: string, { by, ttl }: { by: bigint; ttl?: number }) => {
      act({ kind: 'increment', key, amount: by, ttlMs: ttl });
    });
  command(
    'touch <key> <ttl>',
    'set the TTL of a key, or none for no limit; exit code 3 if the key does not exist',
  ).action((key: string, ttl: string) => act({ kind: 'touch', key, ttlMs: timeToLive(ttl) }));
  command('scan [prefix]', 'print the keys with this prefix, one per line, in any order')
    .addOption(levelOption())
    .option('--null', nullDescription)
    .action((prefix: string | undefined, options: { consistency?: ReadLevel; null?: true }) => {
      act({ kind: 'scan', prefix: prefix ?? '', level: options.consistency, isNull: options.null ?? false });
    });
  command('watch [prefix]', 'print the changes of keys with this prefix, one per line, until interrupted')
    .option('--from <position>', 'continue after a position that an earlier watch printed with --json')
    .option('--null', nullDescription)
    .action((prefix: string | undefined, options: { from?: string; null?: true }) => {
      act({ kind: 'watch', prefix: prefix ?? '', position: options.from, isNull: options.null ?? false });
    });
  command('delete-prefix <prefix>', 'delete the keys with this prefix, and print their number').action(
    (prefix: string) => act({ kind: 'delete-prefix', prefix }),
  );
}
