import { type Reply, ReplyType } from '#protocol/commands';

/** What an update adds to its reply. */
export type ReplyFields = Pick<Reply, 'count' | 'value'>;

/** Builds the reply to a successful update. Avoids object spread, which is slower here. */
export function okWith(revision: number, { count, value }: ReplyFields): Reply {
  const type = ReplyType.ok;
  if (value === undefined) return count === undefined ? { type, revision } : { type, revision, count };
  return count === undefined ? { type, revision, value } : { type, revision, count, value };
}
