import type { Mode } from './cases.ts';
import type { Reply } from './connection.ts';
import type { Words } from './words.ts';

/** Runs the commands in ARGV, each after the number of its words, and returns all replies. */
const script = `local replies, at = {}, 1
while at <= #ARGV do
  local last = at + ARGV[at]
  replies[#replies + 1] = redis.pcall(unpack(ARGV, at + 1, last))
  at = last + 1
end
return replies`;

/** What a client sends to run commands in a mode. */
export function requestsOf(mode: Mode, commands: readonly Words[]): readonly Words[] {
  if (mode === 'multi') return [['MULTI'], ...commands, ['EXEC']];
  if (mode === 'script') return [['EVAL', script, '0', ...commands.flatMap((words) => [`${words.length}`, ...words])]];
  return commands;
}

/** The reply to each command, from the replies to `requestsOf`. Undefined if the transaction or script has failed as a whole. */
export function repliesOf(mode: Mode, replies: readonly Reply[]): readonly Reply[] | undefined {
  return mode === 'multi' || mode === 'script' ? replies.at(-1)!.items : replies;
}
