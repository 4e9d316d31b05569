/**
 * The error codes.
 *
 * - `address-in-use`: the UDP or TCP port is in use.
 * - `join-failed`: no address responded.
 * - `timeout`: the peer did not respond in time.
 * - `refused`: the peer closed the stream, responded with an error, or belongs to another pool.
 * - `protocol`: the received bytes are invalid.
 * - `too-large`: tags, an event, a query or a response exceed their limit.
 * - `not-running`: the node is not started, or has stopped.
 * - `left`: the node has left and cannot be used again.
 * - `keyring`: a key is malformed or not in the keyring.
 * - `incompatible`: a member uses an incompatible protocol version.
 * - `io`: the socket or the snapshot file failed.
 * - `address`: an address is invalid or cannot be resolved.
 * - `conflict`: another live member has this name, and most members know it under that address.
 */
export type SerfErrorCode =
  | 'address-in-use'
  | 'address'
  | 'join-failed'
  | 'timeout'
  | 'refused'
  | 'protocol'
  | 'too-large'
  | 'not-running'
  | 'left'
  | 'keyring'
  | 'incompatible'
  | 'conflict'
  | 'io';

/** Ordered from most to least specific. */
const joinReasons = ['same-name', 'unresolved', 'not-listening', 'label', 'key', 'no-answer', 'closed'] as const;

/**
 * Why joining a node failed. `same-name` means that the node has this node's name, and `unresolved` that its host name
 * could not be resolved. `not-listening` means that the connection was refused, and `no-answer` that the node timed out
 * or was unreachable. `label` and `key` mean that it uses a different label or key. `closed` means that it closed the
 * stream without replying.
 */
export type JoinReason = (typeof joinReasons)[number];

/** An error caused by a peer, the network or the disk. An invalid option throws a `TypeError` instead. */
export class SerfError extends Error {
  override readonly name = 'SerfError';
  readonly code: SerfErrorCode;
  readonly reason: JoinReason | undefined;

  constructor(
    code: SerfErrorCode,
    message: string,
    options?: ErrorOptions & { readonly reason?: JoinReason | undefined },
  ) {
    super(message, options);
    this.code = code;
    this.reason = options?.reason;
  }
}

/** Combines several failed join attempts into one error, which has the most specific of their reasons. */
export function joinError(
  faults: readonly Error[],
  message: string = faults.map((fault) => fault.message).join('; '),
): SerfError {
  const reason = joinReasons.find((candidate) =>
    faults.some((fault) => fault instanceof SerfError && fault.reason === candidate),
  );
  return new SerfError('join-failed', message, { reason });
}
