import { CallMetadata, UnaryCall } from '#grpc';

/** A call without metadata or a deadline, whose response is discarded. */
export function unaryCall(request?: unknown, deadlineMs: number = Number.POSITIVE_INFINITY): UnaryCall {
  const responder = { send: () => true, end() {}, consume() {}, onAllRead() {}, progress: 0, connection: {}, peer: '' };
  return new UnaryCall(request, 0, new CallMetadata([]), responder, deadlineMs);
}
