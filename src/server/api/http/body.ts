import type { IncomingMessage } from 'node:http';
import { lendBuffer, type SharedBudget, settingName, tie } from '#base';
import { DcacheError, oversizeClause, valueLimitName } from '#protocol/commands';

/** While the budget is exhausted, a body of unknown length waits for memory in increments of this many bytes. */
const stepBytes = 65_536;

/**
 * Reads the body of a request. Rejects with `too-large` as soon as the body is known to exceed `maxBytes`, and with
 * `bad-argument` if it ends before its Content-Length.
 *
 * All incomplete requests share a memory budget. While it is exhausted, this request is paused. It fails with
 * `overloaded` only if its client sends nothing while others are waiting.
 */
export function readBody(request: IncomingMessage, maxBytes: number, budget: SharedBudget): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const parts: Buffer[] = [];
    let receivedBytes = 0;
    /** Memory that is reserved for parts that have not arrived yet, in bytes. */
    let reservedBytes = 0;
    let hasFailed = false;
    const fail = (error: unknown): void => {
      hasFailed = true;
      parts.length = 0;
      share.close();
      reject(error);
    };
    const share = budget.open(() => fail(stalledError(receivedBytes)));
    const contentLength = request.headers['content-length'];
    const tooLargeError = (): DcacheError =>
      new DcacheError(
        'too-large',
        `${oversizeClause('value', contentLength ?? `more than ${maxBytes}`)}; at most ${maxBytes} are allowed${valueLimitName()}`,
      );
    if (Number(contentLength ?? 0) > maxBytes) fail(tooLargeError());
    const waitForMemory = async (): Promise<void> => {
      request.pause();
      const neededBytes = contentLength === undefined ? stepBytes : Number(contentLength) - receivedBytes;
      if (await share.wait(neededBytes)) reservedBytes += neededBytes;
      request.resume();
    };
    request.on('data', (part: Buffer) => {
      receivedBytes += part.length;
      if (hasFailed) return;
      if (receivedBytes > maxBytes) return fail(tooLargeError());
      const fromReserved = Math.min(part.length, reservedBytes);
      reservedBytes -= fromReserved;
      share.hold(part.length - fromReserved);
      // Report progress, so that the budget does not treat this client as stalled.
      share.moved();
      parts.push(part);
      const needsMoreMemory = reservedBytes === 0 && receivedBytes !== Number(contentLength);
      // If not even 0 more bytes fit, the budget is exhausted.
      if (needsMoreMemory && !share.fits(0)) void waitForMemory();
    });
    request.on('end', () => {
      const body = parts.length === 1 ? parts[0]! : concatPooled(parts);
      parts.length = 0;
      share.close();
      resolve(body);
    });
    const onTruncated = (): void =>
      fail(new DcacheError('bad-argument', `the body ended after ${receivedBytes} bytes, before its declared length`));
    request.on('error', onTruncated);
    request.on('aborted', onTruncated);
    request.on('close', () => {
      if (!request.complete) onTruncated();
    });
    // If a request has an Upgrade header, node:http does not report an incomplete body before its timeout.
    if (request.headers.upgrade !== undefined)
      request.socket.once('end', () => {
        if (!request.complete) onTruncated();
      });
  });
}

/** Copies the parts into a pooled buffer. Once the result is no longer used, `returnTied` returns it to the pool. */
function concatPooled(parts: readonly Buffer[]): Buffer {
  const pooled = lendBuffer(parts.reduce((sum, part) => sum + part.length, 0));
  let at = 0;
  for (const part of parts) at += part.copy(pooled, at);
  // `tie` records which pooled buffer backs the returned view.
  const body = pooled.subarray();
  tie(body, pooled);
  return body;
}

function stalledError(bytes: number): DcacheError {
  return new DcacheError(
    'overloaded',
    `the request body stalled after ${bytes} bytes, and other clients need the memory ` +
      `(${settingName('client-memory')}); nothing was done; send the request again`,
  );
}
