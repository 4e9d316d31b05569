import { type Command, CommandType, DcacheError, type Reply } from '@dcache/protocol/commands';
import type { RespCache } from './cache.js';

/**
 * Writes a command. During an upgrade, earlier nodes cannot read FLUSHDB. Only database 0 has entries then, so the
 * command deletes everything.
 */
export function writeTo(cache: Pick<RespCache, 'write'>, command: Command): Promise<Reply> {
  const earlier = forEarlierNodes(command);
  if (!earlier) return cache.write(command);
  return cache.write(command).catch((error: unknown) => {
    if (!(error instanceof DcacheError) || (error.code !== 'unsupported' && error.code !== 'not-ready')) throw error;
    return cache.write(earlier);
  });
}

/** Converts a command for nodes without databases. Undefined if they cannot execute it. */
function forEarlierNodes(command: Command): Command | undefined {
  if (command.type === CommandType.flush) return command.database === 0 ? { type: CommandType.clear } : undefined;
  if (command.type !== CommandType.transaction) return undefined;
  const isFlush = (write: Command): boolean => write.type === CommandType.flush && write.database === 0;
  if (!command.writes.some(isFlush)) return undefined;
  const writes = command.writes.map((write) => (isFlush(write) ? ({ type: CommandType.clear } as const) : write));
  return { ...command, writes };
}
