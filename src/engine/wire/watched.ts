import type { Clock } from '#base';
import { digestOf } from '../names.ts';
import { watchScript } from '../scripts.ts';
import type { Lane } from './lane.ts';
import { type EngineArguments, EngineError, EngineLostError, type EngineReply } from './reply.ts';
import { textOf } from './topology.ts';

/** A key that must not have changed when a transaction runs. */
export interface EngineWatch {
  readonly key: Uint8Array;
  readonly database: number;
  /** The revision that the client has seen; 0 if the key was missing. */
  readonly revision: number;
}

/**
 * Runs a transaction if no watched key has changed since the client's WATCH.
 *
 * That WATCH is not forwarded, because every client would then need its own engine connection. Instead, this function
 * sends WATCH just before the transaction, on an exclusive connection. It compares revisions to detect earlier changes,
 * and the engine detects later changes.
 *
 * `commands` must begin with MULTI and end with EXEC. The last reply is null if a key has changed. Throws an
 * `EngineError` if the engine rejects a key.
 */
export async function transactIfUnchanged(
  lane: Lane,
  watches: readonly EngineWatch[],
  commands: readonly EngineArguments[],
  /** The connection's selected database. */
  database: number,
  /** `untilMs` is the monotonic deadline. `isAsking` is true after a cluster's ASK redirection. */
  options: { readonly clock: Clock; readonly untilMs: number; readonly isAsking: boolean },
): Promise<readonly EngineReply[]> {
  const { clock, untilMs, isAsking } = options;
  const asking = isAsking ? [['ASKING']] : [];
  const { sent: watchCommands, replyIndexes } = withDatabaseSelects(database, watches, ({ key }) => [
    ...asking,
    ['WATCH', key],
    ...asking,
    ['EVAL', watchScript.source, '1', key],
  ]);
  const replies = await lane.send(watchCommands);
  const fault = replies.find((reply) => reply instanceof EngineError);
  if (fault) throw fault;
  if (!replyIndexes.every((replyIndex, at) => matchesRevision(textOf(replies[replyIndex]), watches[at]!.revision))) {
    await lane.send([['UNWATCH']]);
    return [null];
  }
  if (clock.monotonicMs() >= untilMs)
    throw new EngineLostError('timed out comparing the watched keys', /* wasSent */ false);
  return lane.send([...asking, ...commands]);
}

/** Whether a digest returned by `watchScript` matches this revision. */
function matchesRevision(digest: string, revision: number): boolean {
  return revision === 0 ? digest === '' : digest.startsWith(digestOf(revision));
}

/**
 * Concatenates the items' commands, inserting SELECT wherever the database changes. The sequence switches back to
 * `initialDatabase` at the end, because clients share the connection. `replyIndexes` holds the index of each item's
 * last command.
 */
export function withDatabaseSelects<Item extends { readonly database: number }>(
  initialDatabase: number,
  items: readonly Item[],
  commandsOf: (item: Item) => readonly EngineArguments[],
): { readonly sent: readonly EngineArguments[]; readonly replyIndexes: readonly number[] } {
  const sent: EngineArguments[] = [];
  let selectedDatabase = initialDatabase;
  const select = (database: number): void => {
    if (database !== selectedDatabase) sent.push(['SELECT', String(database)]);
    selectedDatabase = database;
  };
  const replyIndexes = items.map((item) => {
    select(item.database);
    sent.push(...commandsOf(item));
    return sent.length - 1;
  });
  select(initialDatabase);
  return { sent, replyIndexes };
}
