import type { Action } from '../command-line/command-line.ts';
import { listOf, textOf, type Wire } from '../redis/wire.ts';

/**
 * A command's effect on the data. `bulk` means that it changes or copies many keys. `unknown` means that the node must
 * be asked; see `isReadOnlyCommand`.
 */
export type Effect = 'read' | 'write' | 'bulk' | 'unknown';

const effects: Readonly<Record<Action['kind'], Effect>> = {
  get: 'read',
  scan: 'read',
  watch: 'read',
  servers: 'read',
  status: 'read',
  callers: 'read',
  slow: 'read',
  ui: 'read',
  completion: 'read',
  'snapshot-save': 'read',
  'backup-list': 'read',
  'backup-check': 'read',
  set: 'write',
  delete: 'write',
  increment: 'write',
  touch: 'write',
  'transfer-leadership': 'write',
  leave: 'write',
  'set-max-bytes': 'write',
  bench: 'bulk',
  'delete-prefix': 'bulk',
  'snapshot-restore': 'bulk',
  'backup-restore': 'bulk',
  import: 'bulk',
  export: 'bulk',
  redis: 'unknown',
};

/** Harmless commands that `COMMAND INFO` does not flag as `readonly`. */
const informationalCommands =
  /^(ping|echo|info|time|role|lastsave|command|monitor|pubsub|xinfo|object|[ps]?subscribe|(config|slowlog|client|function|memory|latency|cluster) (get|len|list|info|stats|usage|latest|nodes))( |$)/i;

export function effectOf(action: Action): Effect {
  if (action.kind === 'import' && action.isDryRun) return 'read';
  if (action.kind === 'redis' && /^(flushall|flushdb|swapdb)$/i.test(action.words[0]!)) return 'bulk';
  return effects[action.kind];
}

/** Whether a Redis command is read-only, according to the node's `COMMAND INFO`. */
export async function isReadOnlyCommand(wire: Wire, words: readonly string[]): Promise<boolean> {
  if (informationalCommands.test(words.join(' '))) return true;
  const [description] = listOf(await wire.call('COMMAND', 'INFO', words[0]!));
  // A description starts with the command's name, arity and flags.
  const flags = listOf(listOf(description)[2]).map(textOf);
  return flags.includes('readonly');
}
