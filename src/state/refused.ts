import { type Reply, ReplyType } from '#protocol/commands';
import type { SetResult } from '#store';

/** Converts a failed store result to a reply. */
export function toRefusal(result: Exclude<SetResult, 'stored'>): Reply {
  return { type: result === 'full' ? ReplyType.full : ReplyType.tooLarge, revision: 0 };
}

/** Whether a write was rejected because of its size or the key's type. */
export function isRefused({ type }: Reply): boolean {
  return type === ReplyType.full || type === ReplyType.tooLarge || type === ReplyType.wrongType;
}
