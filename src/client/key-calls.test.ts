/** The order of a client's calls, with a transport whose requests the test delivers. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { fromUtf8, SeededRandom, utf8 } from '#base';
import { turn } from '#testing';
import type { Caller } from './connection/caller.ts';
import { ClientError, type ClientErrorCode } from './errors/errors.ts';
import { KeyCalls } from './key-calls.ts';
import { resolveOptions } from './options/options.ts';

/** The fields of the requests that this test needs. A write is a `SetMany` of `names`, in a form of its own. */
interface Message {
  readonly keys?: readonly Uint8Array[];
  readonly names?: readonly string[];
  readonly value?: number;
  readonly calls?: readonly { readonly request: { readonly case: string; readonly value: Message } }[];
  readonly session?: { readonly sequence: bigint | number };
}

interface Request {
  readonly method: string;
  readonly message: Message;
  reply(): void;
  fail(code: ClientErrorCode): void;
}

function start(t: TestContext) {
  const data = new Map<string, number>();
  const inFlight: Request[] = [];
  const closing = new AbortController();
  t.after(() => closing.abort());
  const apply = ({ keys, names = [], value, calls }: Message): object => {
    if (calls)
      return { results: calls.map(({ request }) => ({ response: { ...request, value: apply(request.value) } })) };
    for (const name of names) data.set(name, value!);
    return { values: keys?.map((key) => data.get(fromUtf8(key))) };
  };
  const caller = {
    closing: closing.signal,
    limit: () => ({ deadlineMs: performance.now() + 600_000, timeoutMs: 600_000, needsLeader: true }),
    waitForSession: (opening: Promise<void>) => opening,
    call({ path }: { readonly path: string }, message: Message): Promise<object> {
      const method = path.split('/').at(-1)!;
      if (method === 'OpenSession') return Promise.resolve({ session: 1n });
      return new Promise((resolve, reject) => {
        const fail = (code: ClientErrorCode): void => reject(new ClientError(code, code));
        inFlight.push({ method, message, reply: () => resolve(apply(message)), fail });
      });
    },
  };
  const calls = new KeyCalls(resolveOptions({ address: 'h:1' }), caller as unknown as Caller, undefined);
  const codeOf = ({ code }: ClientError): string => code;
  const write = (names: string[], value: number): Promise<string> => {
    const toRequest = (session: unknown) => ({ names, value, session }) as never;
    const call = { method: 'setMany', toRequest, keys: names.map(utf8), names, valueBytes: 8 } as const;
    return calls.write(call, {}).then(() => 'ok', codeOf);
  };
  const read = (names: string[]): Promise<unknown> =>
    calls
      .getMany(names.map(utf8), names, undefined, {})
      .then((reply) => (reply as { values?: unknown }).values, codeOf);
  /** Returns the only request that is in flight. */
  const next = async (method: string): Promise<Request> => {
    await turn();
    assert.equal(inFlight.map((request) => request.method).join(), method);
    return inFlight.pop()!;
  };
  return { data, inFlight, write, read, next };
}

test('calls have the results of a sequential model, in whatever order their requests arrive or are split', async (t) => {
  for (let seed = 1; seed <= 40; seed++) {
    const random = new SeededRandom(seed);
    const { data, inFlight, write, read } = start(t);
    const model = new Map<string, number>();
    const expected: unknown[] = [];
    const results: Promise<unknown>[] = [];
    let pendingCount = 0;
    while (results.length < 60 || pendingCount > 0) {
      for (let count = random.below(6); count > 0 && results.length < 60; count--) {
        const names = [...new Set(Array.from({ length: 1 + random.below(2) }, () => 'abcd'[random.below(4)]!))];
        const isWrite = random.below(2) === 0;
        if (isWrite) for (const name of names) model.set(name, results.length);
        expected.push(isWrite ? 'ok' : names.map((name) => model.get(name)));
        pendingCount++;
        results.push((isWrite ? write(names, results.length) : read(names)).finally(() => pendingCount--));
      }
      await turn();
      assert.ok(inFlight.length > 0 || pendingCount === 0, `seed ${seed}: calls wait although no request is in flight`);
      const [request] = inFlight.splice(random.below(Math.max(1, inFlight.length)), 1);
      if (request?.method === 'Batch' && random.below(4) === 0) request.fail('too-large');
      else request?.reply();
    }
    assert.deepEqual(await Promise.all(results), expected, `seed ${seed}`);
    assert.deepEqual(data, model, `seed ${seed}`);
  }
});

test('after a lost reply, writes are not sent again, and only a read that a write has overtaken fails', async (t) => {
  const { write, read, next, inFlight } = start(t);
  const results = [write(['a'], 1), read(['a']), write(['a'], 2), read(['a'])];
  (await next('SetMany')).reply();
  (await next('Batch')).fail('unknown-outcome');
  await turn();
  assert.deepEqual(inFlight.map(({ method }) => method).sort(), ['Delete', 'GetMany']);
  for (const request of inFlight) request.reply();
  assert.deepEqual(await Promise.all(results), ['ok', 'unavailable', 'unknown-outcome', [1]]);
});

for (const isQueued of [false, true])
  test(`after an unknown outcome, ${isQueued ? 'a queued' : 'the next'} write waits for a fence with the abandoned stamp`, async (t) => {
    const { write, next } = start(t);
    const abandoned = write(['a'], 1);
    const queued = isQueued ? write(['a'], 2) : undefined;
    const lost = await next('SetMany');
    lost.fail('unknown-outcome');
    assert.equal(await abandoned, 'unknown-outcome');
    const later = queued ?? write(['a'], 2);
    const fence = await next('Delete');
    assert.equal(Number(fence.message.session!.sequence), lost.message.session!.sequence);
    fence.fail('precondition-failed');
    (await next('SetMany')).reply();
    assert.equal(await later, 'ok');
  });
