import { settingName } from '@dcache/base';
import { DcacheError, type RespReply, smallBytes } from '@dcache/protocol/commands';
import type { RespClient } from '../command/command.js';
import { bytesOf } from '../node/reply-bytes.js';
import type { ReplyRoom } from '../node/resources.js';

/** A write always gets a reply of up to this number of values of the largest size. */
const sureValues = 2;

/**
 * Counts the reply of an engine in the memory for all clients. The engine does not tell its size before, and a connection that
 * all clients share cannot wait. So a reply without memory is dropped. A read is repeated when there is enough.
 */
export function fromEngine(
  client: RespClient,
  room: ReplyRoom,
  isRead: boolean,
  ask: () => Promise<RespReply>,
): Promise<RespReply> {
  const { limits, resources } = client.server;
  return room.read(async (admit) => {
    const reply = await ask();
    const bytes = bytesOf(reply);
    if (bytes <= smallBytes || room.fits(bytes)) return reply;
    if (isRead) admit(bytes);
    else if (bytes > sureValues * limits.maxValueBytes && resources.answers.usedBytes > resources.answers.maxBytes)
      throw new DcacheError(
        'unknown-outcome',
        `the engine has run the command, but other clients use the memory for its reply of ${bytes} bytes ` +
          `(${settingName('client-memory')})`,
      );
    room.hold(bytes);
    return reply;
  });
}
