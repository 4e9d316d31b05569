import { settingName } from '#base';
import { DcacheError, type RespReply, smallBytes } from '#protocol/commands';
import type { Arguments, RespClient, RespCommand } from '../command/command.ts';
import { replyMemoryBytes } from '../node/reply-bytes.ts';
import type { ReplyReservation } from '../node/resources.ts';
import { keywordOf } from '../syntax/arguments.ts';

/** A write's reply is always accepted if it is no larger than this many maximum-size values. */
const guaranteedValues = 2;

/**
 * Whether a command can wait in the engine, and so runs alone on a connection of its own. XREAD waits only with BLOCK.
 * XREADGROUP always runs alone, because it consumes entries whose reply might not fit in memory.
 */
export function mayBlock({ canBlock, name }: RespCommand, args: Arguments): boolean {
  return canBlock && (name !== 'xread' || args.some((arg) => keywordOf(arg) === 'BLOCK'));
}

/**
 * Runs a request on the engine (the external server that holds the data) and charges its reply to client memory. The
 * size is not known in advance, and the shared engine connection cannot be paused.
 *
 * If a read's reply does not fit, it is dropped, and the read is retried once memory is available. A write's reply is
 * kept, unless it is very large (`guaranteedValues`) and the budget is already exceeded. A read that a write has
 * followed fails instead, because its retry would see that write.
 */
export function runOnEngine(
  client: RespClient,
  memory: ReplyReservation,
  isRead: boolean,
  send: () => Promise<RespReply>,
): Promise<RespReply> {
  const { limits, resources } = client.server;
  if (!isRead) client.engineWrites++;
  const { engineWrites } = client;
  let isPostponed = false;
  return memory.read(async (admit) => {
    if (isPostponed) client.postponedEngineReads--;
    isPostponed = false;
    const reply = await send();
    const bytes = replyMemoryBytes(reply);
    if (bytes <= smallBytes || memory.tryReserve(bytes)) return reply;
    // If memory is short, `admit` throws and `memory.read` retries. A write must not run twice, so it fails instead.
    if (isRead && client.engineWrites === engineWrites)
      try {
        admit(bytes);
      } catch (error) {
        isPostponed = true;
        client.postponedEngineReads++;
        throw error;
      }
    else if (
      (isRead || bytes > guaranteedValues * limits.maxValueBytes) &&
      resources.responses.usedBytes > resources.responses.maxBytes
    )
      throw new DcacheError(
        isRead ? 'overloaded' : 'unknown-outcome',
        `the engine ran the command, but other clients are using the memory needed for its reply of ${bytes} bytes ` +
          `(${settingName('client-memory')})`,
      );
    memory.hold(bytes);
    return reply;
  });
}
