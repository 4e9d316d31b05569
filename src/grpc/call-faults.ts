import type { BodyFault } from './message-reader.ts';
import { Status, type StatusError } from './status.ts';

// Status errors for calls that fail because of an invalid request, an expired deadline or a handler failure.

/** The deadline passed before the handler was called. */
export const deadlineBeforeStart: StatusError = {
  code: Status.deadlineExceeded,
  fault: 'too-late',
  details: 'the deadline (grpc-timeout) expired before the call started; nothing was done',
};

/** The deadline passed while the handler was running. */
export const deadlineWhileRunning: StatusError = {
  code: Status.deadlineExceeded,
  fault: 'unfinished',
  details: 'the deadline of the call (grpc-timeout) has passed; the operation may still complete',
};

export const secondMessage: StatusError = {
  code: Status.unimplemented,
  fault: 'bad-request',
  details: 'this call accepts only one request message',
};

export const truncatedMessage: StatusError = {
  code: Status.internal,
  fault: 'bad-request',
  details: 'the call ended in the middle of a message',
};

export function decodeFailure({ message }: Error): StatusError {
  const details = `the request is not a valid message for this method: ${message}`;
  return { code: Status.internal, fault: 'bad-request', details };
}

export function encodeFailure({ message }: Error): StatusError {
  return { code: Status.internal, fault: 'handler-failed', details: `failed to encode the response: ${message}` };
}

export function handlerFailure({ message }: Error): StatusError {
  return { code: Status.unknown, fault: 'handler-failed', details: `the handler failed: ${message}` };
}

/** The error for a body that cannot be read. */
export function faultStatus(fault: BodyFault, maxBytes: number): StatusError {
  switch (fault) {
    case 'too-large':
      return {
        code: Status.resourceExhausted,
        fault,
        details: `a message above ${maxBytes} bytes is not allowed`,
      };
    case 'no-room':
      return {
        code: Status.resourceExhausted,
        fault,
        details: 'the client did not send the rest of a message, and other clients need the memory; try again',
      };
    case 'malformed':
      return {
        code: Status.internal,
        fault: 'bad-request',
        details: 'the body is not a gRPC message: its first byte is neither 0 nor 1',
      };
  }
}
