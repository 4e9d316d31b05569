import { once } from 'node:events';
import type { Writable } from 'node:stream';
import { systemClock } from '#base';
import { EventFormat, type Format } from '#redis';
import type { HttpExchange, ResponseHeaders } from '../http/exchange.ts';

/**
 * A body longer than this many characters is streamed, and its connection closes afterwards. Up to this length, the
 * buffered text does not count toward the shared response budget. If it did, requests could deadlock, each holding
 * memory for its earlier replies while waiting for more memory for its next reply.
 */
const maxBufferedLength = 262_144;
/** Interval between the keep-alive comments that stop proxies from closing a subscription, in milliseconds. */
const keepAliveMs = 15_000;

const statusByErrorCode: Readonly<Record<string, number>> = { NOAUTH: 401, WRONGPASS: 401, NOPERM: 403, LOADING: 503 };

function headersOf(contentType: string): ResponseHeaders {
  return { 'content-type': contentType, 'cache-control': 'no-store', 'x-content-type-options': 'nosniff' };
}

/** Responds with a Redis error. */
export function respondWithError(exchange: HttpExchange, error: string): void {
  const code = error.split(' ', 1)[0]!;
  const body = Buffer.from(`${JSON.stringify({ error })}\n`);
  const headers = { ...headersOf('application/json; charset=utf-8'), 'content-length': body.length };
  exchange.respond(Object.hasOwn(statusByErrorCode, code) ? statusByErrorCode[code]! : 400, headers, body);
}

/** Sends the output of a `Format`: in one piece if it is small, and otherwise as fast as the client reads. */
export class RestResponse {
  readonly #exchange: HttpExchange;
  readonly #format: Format;
  #stream: Writable | undefined;
  #stopKeepAlive: (() => void) | undefined;

  constructor(exchange: HttpExchange, format: Format) {
    this.#exchange = exchange;
    this.#format = format;
  }

  /** Call this when the format has new text. Returns a promise if the client must read first. */
  flush(): Promise<unknown> | undefined {
    const format = this.#format;
    const isEvents = format instanceof EventFormat;
    // `end` sends the text of a finished response.
    if (format.isDone || format.text === '') return undefined;
    if (!this.#stream) {
      if (!isEvents && format.text.length <= maxBufferedLength) return undefined;
      // `x-accel-buffering` stops proxies from buffering the stream.
      const stream = this.#exchange.stream(200, { ...headersOf(format.contentType), 'x-accel-buffering': 'no' });
      this.#stream = stream;
      if (isEvents)
        this.#stopKeepAlive = systemClock.every(keepAliveMs, () => {
          if (!stream.writableNeedDrain && !format.isInEvent) stream.write(':\n\n');
        });
    }
    const canWriteMore = this.#stream.write(format.text, format.encoding);
    format.text = '';
    if (canWriteMore) {
      this.#exchange.reservation.release();
      return undefined;
    }
    this.#chargeUnread(this.#stream.writableLength);
    return once(this.#stream, 'drain').then(() => this.#exchange.reservation.release());
  }

  /** Charges the unread bytes to the shared response budget. */
  #chargeUnread(bytes: number): void {
    this.#exchange.reservation.hold(bytes);
    this.#exchange.reservation.recordProgress();
  }

  /**
   * Finishes the response and returns true. If some commands have no reply yet, returns false without sending anything.
   * An event stream that has started can always be finished.
   */
  end(): boolean {
    const exchange = this.#exchange;
    const format = this.#format;
    this.#stopKeepAlive?.();
    // An event stream has no last reply, so it may end at any time. Only a started event stream has keep-alives.
    const isEventStream = this.#stopKeepAlive !== undefined;
    if (!format.isDone && !isEventStream) return false;
    if (this.#stream) {
      this.#stream.end(format.text, format.encoding);
      this.#chargeUnread(this.#stream.writableLength);
    } else if (format.error !== undefined) respondWithError(exchange, format.error);
    else {
      const body = Buffer.from(format.text, format.encoding);
      this.#chargeUnread(body.length);
      exchange.respond(200, { ...headersOf(format.contentType), 'content-length': body.length }, body);
    }
    return true;
  }
}
