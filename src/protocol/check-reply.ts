import { settingName, withoutStack } from '#base';
import { type Reply, ReplyType } from './command.ts';
import { DcacheError } from './errors.ts';

/** The `count` of a `notInteger` reply if the value is an integer, but the result would overflow. */
const overflowReason = 1;

/** The error for a key that a read or a write condition did not find. */
export const noSuchKey: DcacheError = withoutStack(new DcacheError('not-found', 'no such key'));

/** The error for an operation on a key that holds a different type. The message matches Redis's. */
export function wrongType(): DcacheError {
  return new DcacheError('wrong-type', 'Operation against a key holding the wrong kind of value');
}

/** Returns the revision of a successful write, or throws the error that all protocols use. */
export function checkReply(reply: Reply): number {
  switch (reply.type) {
    case ReplyType.ok:
      return reply.revision;
    case ReplyType.notFound:
      throw noSuchKey;
    case ReplyType.preconditionFailed:
      throw new DcacheError(
        'precondition-failed',
        reply.revision === 0 ? 'the key does not exist' : `the key's revision is ${reply.revision}`,
      );
    case ReplyType.full:
      throw new DcacheError(
        'full',
        `the cache is full and its eviction policy cannot evict any more keys; delete keys, or raise the limit with CONFIG SET maxmemory. ${evictionAdvice()}`,
      );
    case ReplyType.tooLarge:
      throw new DcacheError(
        'too-large',
        `the entry does not fit into the cache: it is larger than the cluster's ${settingName('max-bytes')}`,
      );
    case ReplyType.keyReused:
      throw new DcacheError(
        'key-reused',
        'this Idempotency-Key was already used for a different request, so nothing was done; use a new key for each request',
      );
    case ReplyType.busy:
      throw new DcacheError('busy', 'too many Idempotency-Keys are in use, so nothing was done; try again in a moment');
    case ReplyType.sessionExpired:
      throw new DcacheError(
        'unknown-outcome',
        'the session has expired, so the response to an earlier attempt is no longer available',
      );
    case ReplyType.notInteger:
      throw new DcacheError(
        'precondition-failed',
        reply.count === overflowReason
          ? 'the result would overflow a 64-bit integer; nothing was done'
          : 'the value is not a decimal 64-bit integer, so it cannot be incremented; nothing was done',
        { httpStatus: 409 },
      );
    case ReplyType.wrongType:
      throw wrongType();
    default:
      throw new DcacheError('internal', `unknown reply type ${reply.type as number}`);
  }
}

/** Tells a client whose write did not fit how to make the cluster evict keys instead. */
export function evictionAdvice(): string {
  return `If any key may be evicted, choose a policy: CONFIG SET maxmemory-policy allkeys-lru, or ${settingName('eviction')} s3fifo for a new cluster`;
}
