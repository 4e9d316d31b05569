import { type Reply, ReplyType } from '@dcache/protocol/commands';

/** What an update adds to its reply. */
export type Said = Pick<Reply, 'count' | 'value'>;

/** The reply to a successful update. Node.js 20 needs a microsecond to spread one object into another that lacks its fields. */
export function okWith(revision: number, { count, value }: Said): Reply {
  const type = ReplyType.ok;
  if (value === undefined) return count === undefined ? { type, revision } : { type, revision, count };
  return count === undefined ? { type, revision, value } : { type, revision, count, value };
}
