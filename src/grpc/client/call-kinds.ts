import { Status } from '../status.ts';
import { CallError } from './call-error.ts';
import type { CallLimits, CallListener } from './client-call.ts';
import type { ClientSession } from './client-session.ts';
import type { RequestHeaders } from './request-headers.ts';

// The four kinds of calls. Each fails with a `CallError`.

/** How a client encodes and decodes a method's messages. Compatible with `MethodDefinition` in grpc-js. */
export interface ClientMethod<Request, Response> {
  readonly requestSerialize: (message: Request) => Uint8Array;
  readonly responseDeserialize: (bytes: Buffer) => Response;
}

export interface CallSetup<Request, Response> extends CallLimits {
  readonly session: ClientSession;
  readonly method: ClientMethod<Request, Response>;
  readonly headers: RequestHeaders;
}

/** Sends one request, and resolves with the only response. */
export function unaryCall<Request, Response>(setup: CallSetup<Request, Response>, request: Request): Promise<Response> {
  return new Promise((resolve, reject) => {
    const bytes = setup.method.requestSerialize(request);
    setup.session
      .start(setup.headers, setup, new SingleResponse(setup.method, resolve, reject))
      .send(bytes, /* isLast */ true);
  });
}

/** Returns the messages of the response. The server can send only as fast as they are read. */
export async function* serverStreamCall<Request, Response>(
  setup: CallSetup<Request, Response>,
  request: Request,
): AsyncGenerator<Response> {
  const { session, method, headers } = setup;
  const bytes = method.requestSerialize(request);
  let unread: Response[] = [];
  // Set when the call has ended.
  let result: { readonly error: CallError | undefined } | undefined;
  const isCancelled = (): boolean => setup.signal?.aborted || result?.error?.code === Status.cancelled;
  let wake = (): void => {};
  const call = session.start(headers, setup, {
    message: (message) => {
      unread.push(method.responseDeserialize(message));
      call.pause();
      wake();
    },
    end: (error) => {
      result = { error };
      wake();
    },
  });
  call.send(bytes, /* isLast */ true);
  try {
    while (unread.length > 0 || !result) {
      if (unread.length === 0) {
        call.resume();
        await new Promise<void>((resolve) => (wake = resolve));
      }
      const responses = unread;
      unread = [];
      for (const response of responses) {
        // Discard the remaining messages if the caller has cancelled.
        if (isCancelled()) throw new CallError(Status.cancelled, 'the call was cancelled');
        yield response;
      }
    }
    if (result.error) throw result.error;
  } finally {
    call.cancel();
  }
}

/**
 * Sends `requests` as fast as the server reads them. If the iterator throws, cancels the call and rejects with that
 * error.
 */
export async function clientStreamCall<Request, Response>(
  setup: CallSetup<Request, Response>,
  requests: AsyncIterable<Request>,
): Promise<Response> {
  const { session, method, headers } = setup;
  const source = requests[Symbol.asyncIterator]();
  return new Promise((resolve, reject) => {
    const response = new SingleResponse(method, resolve, reject);
    let isOver = false;
    let wake = (): void => {};
    const call = session.start(headers, setup, {
      message: (bytes) => response.message(bytes),
      drained: () => wake(),
      // The server may respond early, while the source is still waiting for user input.
      end: (error) => {
        isOver = true;
        response.end(error);
        wake();
      },
    });
    const sendAll = async (): Promise<void> => {
      while (!isOver) {
        const next = await source.next();
        if (next.done) return call.endRequest();
        const isWritable = call.send(method.requestSerialize(next.value));
        if (!isWritable) await new Promise<void>((drained) => (wake = drained));
      }
      await source.return?.();
    };
    sendAll().catch((error) => {
      reject(error);
      call.cancel();
    });
  });
}

/**
 * Opens a bidirectional stream and waits for it to end. `begin` is given a function for sending requests, and must
 * return a callback for responses.
 */
export function duplexCall<Request, Response>(
  setup: CallSetup<Request, Response>,
  begin: (send: (request: Request) => void) => (response: Response) => void,
): Promise<void> {
  const { session, method, headers } = setup;
  return new Promise((resolve, reject) => {
    let receive: (response: Response) => void;
    const call = session.start(headers, setup, {
      message: (bytes) => receive(method.responseDeserialize(bytes)),
      end: (error) => (error ? reject(error) : resolve()),
    });
    try {
      receive = begin((request) => void call.send(method.requestSerialize(request)));
    } catch (error) {
      reject(error);
      call.cancel();
    }
  });
}

/** Receives a response that must have exactly one message. */
class SingleResponse<Response> implements CallListener {
  readonly #method: Pick<ClientMethod<never, Response>, 'responseDeserialize'>;
  readonly #resolve: (response: Response) => void;
  readonly #reject: (error: CallError) => void;
  #response: Response | undefined;
  #hasResponse = false;

  constructor(
    method: Pick<ClientMethod<never, Response>, 'responseDeserialize'>,
    resolve: (response: Response) => void,
    reject: (error: CallError) => void,
  ) {
    this.#method = method;
    this.#resolve = resolve;
    this.#reject = reject;
  }

  message(bytes: Buffer): void {
    // `ClientCall` puts "the response is invalid: " in front of this message.
    if (this.#hasResponse) throw new Error('it has more than one message');
    this.#response = this.#method.responseDeserialize(bytes);
    this.#hasResponse = true;
  }

  end(error: CallError | undefined): void {
    if (error) this.#reject(error);
    else if (this.#hasResponse) this.#resolve(this.#response as Response);
    else this.#reject(new CallError(Status.internal, 'the response is invalid: it has no message'));
  }
}
