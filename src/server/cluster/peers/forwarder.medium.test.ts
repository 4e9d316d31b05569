import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { BytesError, SeededRandom, utf8 } from '#base';
import { type Command, CommandType, commandBytes, DcacheError, type Reply, ReplyType } from '#protocol';
import { NotAppendedError, promisifyWrite } from '#protocol/commands';
import { HandClock, heapGrowth, turn } from '#testing';
import type { WriteOutcome } from '../../log/write-bundle.ts';
import {
  decodeForwardRequest,
  decodeForwardResponse,
  encodeForwardRequest,
  encodeForwardResponse,
  type ForwardRequest,
  type Outcome,
} from './forward-codec.ts';
import { Forwarder, ForwardFrame, handleForwarded } from './forwarder.ts';

const set = (key: string, valueBytes = 1): Command => ({
  type: CommandType.set,
  key: utf8(key),
  value: new Uint8Array(valueBytes),
  ttlMs: 0,
  flags: 0,
  condition: undefined,
  session: undefined,
});
const ok = (revision: number): Reply => ({ type: ReplyType.ok, revision });

/** A connection that records the sent frames. */
class FakeLink {
  readonly sent: { to: number; request: ForwardRequest }[] = [];
  state: 'sent' | 'busy' | 'no-link' = 'sent';

  sendFrame(to: number, kind: number, payload: Uint8Array): 'sent' | 'busy' | 'no-link' {
    assert.equal(kind, ForwardFrame.request);
    if (this.state === 'sent') this.sent.push({ to, request: decodeForwardRequest(payload.slice()) });
    return this.state;
  }
}

function make() {
  const link = new FakeLink();
  const clock = new HandClock();
  return { link, clock, forwarder: new Forwarder(link, clock, 5_000, (id) => (id === 2 ? 'node2' : undefined)) };
}

const send = (forwarder: Forwarder, to: number, command: Command): Promise<Reply> =>
  promisifyWrite((receiver) => forwarder.add(to, { command, bytes: commandBytes(command), ...receiver }));

/** Appends commands one by one. */
const each =
  (append: (command: Command) => Promise<Reply>) =>
  (commands: readonly Command[]): Promise<readonly WriteOutcome[]> =>
    Promise.all(
      commands.map((command) =>
        append(command).then(
          (reply) => ({ reply }),
          (error: unknown) => ({ error }),
        ),
      ),
    );

/** The result of a promise as one word. */
async function fate(promise: Promise<Reply>): Promise<string> {
  try {
    return `reply ${(await promise).revision}`;
  } catch (error) {
    if (error instanceof NotAppendedError) return 'not appended';
    return error instanceof DcacheError ? error.code : String(error);
  }
}

test('all writes of one turn are sent in one frame per leader, and each gets its own result', async () => {
  const { link, clock, forwarder } = make();
  const fates = [set('a'), set('b'), set('c')].map((command) => fate(send(forwarder, 2, command)));
  const other = fate(send(forwarder, 3, set('d')));
  assert.equal(link.sent.length, 0, 'nothing leaves before the turn is over');
  await turn();
  assert.deepEqual(
    link.sent.map(({ to, request }) => [to, request.commands.length]),
    [
      [2, 3],
      [3, 1],
    ],
  );
  assert.equal(forwarder.inFlight, 2);
  const { batch } = link.sent[0]!.request;
  const outcomes: Outcome[] = [ok(7), new DcacheError('busy', 'later'), new DcacheError('no-leader', 'I do not lead')];
  forwarder.receive(2, encodeForwardResponse({ batch, outcomes }));
  assert.deepEqual(await Promise.all(fates), ['reply 7', 'busy', 'not appended']);
  forwarder.receive(3, encodeForwardResponse({ batch: link.sent[1]!.request.batch, outcomes: [ok(8)] }));
  assert.equal(await other, 'reply 8');
  assert.equal(forwarder.inFlight, 0);
  assert.equal(clock.pendingTimers, 0, 'no timer is left behind');
});

test('many large writes of one turn are sent in frames of about 1 MiB, and none is refused because of the others', async () => {
  const { link, forwarder } = make();
  const fates = Array.from({ length: 20 }, (_, i) => fate(send(forwarder, 2, set(`k${i}`, 400_000))));
  await turn();
  assert.equal(link.sent.length, 10);
  for (const { request } of link.sent) {
    const outcomes = request.commands.map((command) => ok('key' in command ? command.key.length : 0));
    forwarder.receive(2, encodeForwardResponse({ batch: request.batch, outcomes }));
  }
  assert.ok((await Promise.all(fates)).every((one) => one.startsWith('reply')));
});

test('without a connection, a write was certainly not accepted; with a full one, it fails with busy', async () => {
  const { link, clock, forwarder } = make();
  link.state = 'no-link';
  assert.equal(await fate(send(forwarder, 2, set('a'))), 'not appended');
  link.state = 'busy';
  assert.equal(await fate(send(forwarder, 2, set('a'))), 'busy');
  assert.equal(clock.pendingTimers, 0);
});

test('a leader that is stopping did not accept the write', async () => {
  const { link, forwarder } = make();
  const write = fate(send(forwarder, 2, set('a')));
  await turn();
  const outcomes = [new DcacheError('stopping', 'this node is stopping')];
  forwarder.receive(2, encodeForwardResponse({ batch: link.sent[0]!.request.batch, outcomes }));
  assert.equal(await write, 'not appended');
});

test('an outcome is unknown when the connection breaks, the leader does not answer or another one is elected, and not before', async () => {
  const { link, clock, forwarder } = make();
  const broken = fate(send(forwarder, 2, set('a')));
  const untouched = fate(send(forwarder, 3, set('b')));
  await turn();
  forwarder.linkDown(9);
  assert.equal(forwarder.inFlight, 2);
  forwarder.linkDown(2);
  assert.equal(await broken, 'unknown-outcome');
  clock.pass(4_999);
  assert.equal(forwarder.inFlight, 1);
  clock.pass(1);
  assert.equal(await untouched, 'unknown-outcome');

  const old = fate(send(forwarder, 2, set('c')));
  await turn();
  forwarder.setLeader(2);
  assert.equal(forwarder.inFlight, 1);
  forwarder.setLeader(3);
  assert.equal(await old, 'unknown-outcome');
  // The late response of the old leader has no effect.
  forwarder.receive(2, encodeForwardResponse({ batch: link.sent.at(-1)!.request.batch, outcomes: [ok(1)] }));
  assert.equal(clock.pendingTimers, 0);
});

test('an error refers to the leader by its name, and never by its Raft ID', async () => {
  const { link, clock, forwarder } = make();
  const causes = [(id: number) => forwarder.linkDown(id), () => forwarder.setLeader(9), () => clock.pass(5_000)];
  for (const [id, expected] of [
    [2, /the leader \(node2\)/],
    [4_503_599_627_370_497, /^(?!.*\d{16}).*the leader/],
  ] as const) {
    link.state = 'no-link';
    await assert.rejects(send(forwarder, id, set('a')), { message: expected });
    link.state = 'sent';
    for (const cause of causes) {
      const failure = assert.rejects(send(forwarder, id, set('a')), { message: expected });
      await turn();
      cause(id);
      await failure;
    }
  }
});

test('the leader gets more time for a write of very many items', async () => {
  const { clock, forwarder } = make();
  const sets = Array.from({ length: 60_000 }, () => ({ key: utf8('k'), value: utf8(''), ttlMs: 0, flags: 0 }));
  const write = fate(send(forwarder, 2, { type: CommandType.setMany, sets }));
  await turn();
  clock.pass(9_999);
  assert.equal(forwarder.inFlight, 1);
  clock.pass(1);
  assert.equal(await write, 'unknown-outcome');
});

test('only the requested node can answer, only once, and for all commands', async () => {
  const { link, forwarder } = make();
  const writes = [fate(send(forwarder, 2, set('a'))), fate(send(forwarder, 2, set('b')))];
  await turn();
  const { batch } = link.sent[0]!.request;
  forwarder.receive(3, encodeForwardResponse({ batch, outcomes: [ok(66), ok(66)] }));
  forwarder.receive(2, encodeForwardResponse({ batch: batch + 1, outcomes: [ok(66), ok(66)] }));
  assert.throws(() => forwarder.receive(2, encodeForwardResponse({ batch, outcomes: [ok(66)] })), BytesError);
  forwarder.receive(2, encodeForwardResponse({ batch, outcomes: [ok(1), ok(2)] }));
  forwarder.receive(2, encodeForwardResponse({ batch, outcomes: [ok(66), ok(66)] }));
  assert.deepEqual(await Promise.all(writes), ['reply 1', 'reply 2']);
});

test('an invalid frame causes a BytesError, and the waiting writes are not affected', async () => {
  const { link, forwarder } = make();
  const write = fate(send(forwarder, 2, set('a')));
  await turn();
  const good = encodeForwardResponse({ batch: link.sent[0]!.request.batch, outcomes: [ok(5)] }).slice();
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 40 }), (bytes) => {
      fc.pre(Buffer.compare(bytes, good) !== 0);
      try {
        forwarder.receive(3, bytes);
      } catch (error) {
        assert.ok(error instanceof BytesError, String(error));
      }
    }),
    { numRuns: 500 },
  );
  forwarder.receive(2, good);
  assert.equal(await write, 'reply 5');
});

test('a command that cannot be encoded is rejected, and later ones continue', async () => {
  const { link, forwarder } = make();
  const wrong = { ...set('a'), ttlMs: -1 } as Command;
  assert.match(await fate(send(forwarder, 2, wrong)), /varint/);
  const write = fate(send(forwarder, 2, set('b')));
  await turn();
  forwarder.receive(2, encodeForwardResponse({ batch: link.sent[0]!.request.batch, outcomes: [ok(1)] }));
  assert.equal(await write, 'reply 1');
});

test('the leader answers a batch in order, whatever the order of the results', async () => {
  const random = new SeededRandom(1);
  const commands = Array.from({ length: 50 }, (_, i) => set(`${i}`));
  const payload = encodeForwardRequest(
    4,
    commands.map((command) => ({ command })),
  );
  const response = await handleForwarded(
    payload,
    each(async (command) => {
      for (let i = random.below(20); i > 0; i--) await Promise.resolve();
      const number = Number(Buffer.from((command as { key: Uint8Array }).key).toString());
      if (number % 10 === 3) throw new NotAppendedError('lost');
      if (number % 10 === 4) throw new DcacheError('unknown-outcome', 'lost leadership');
      if (number % 10 === 5) throw new TypeError('a fault');
      return ok(number);
    }),
  );
  const { batch, outcomes } = decodeForwardResponse(response);
  assert.equal(batch, 4);
  outcomes.forEach((outcome, number) => {
    const code = ({ 3: 'no-leader', 4: 'unknown-outcome', 5: 'internal' } as Record<number, string>)[number % 10];
    if (code === undefined) assert.deepEqual(outcome, ok(number));
    else assert.equal((outcome as DcacheError).code, code);
  });
});

test('the leader keeps no reference to the received frame, and refuses an invalid one before it appends anything', async () => {
  const payload = encodeForwardRequest(1, [{ command: set('abc') }]).slice();
  let kept: Uint8Array | undefined;
  const answer = handleForwarded(
    payload,
    each(async (command) => {
      await turn();
      kept = (command as { key: Uint8Array }).key;
      return ok(1);
    }),
  );
  payload.fill(0);
  await answer;
  assert.equal(Buffer.from(kept!).toString(), 'abc');

  const two = encodeForwardRequest(1, [{ command: set('a') }, { command: set('b') }]);
  const never = (): Promise<readonly WriteOutcome[]> => assert.fail('half a batch was appended');
  for (let length = 0; length < two.length; length++)
    await assert.rejects(handleForwarded(two.subarray(0, length), never), BytesError);
});

test('a minor garbage collection deletes answered writes', async () => {
  const { link, forwarder } = make();
  // Each batch is answered after the next one was sent.
  const growth = await heapGrowth(async () => {
    const data = new Array<number>(5_000).fill(0);
    forwarder.add(2, { command: set('a'), bytes: 1, resolve: () => data.fill(1), reject: () => {} });
    await turn();
    if (link.sent.length < 2) return;
    const { batch } = link.sent.shift()!.request;
    forwarder.receive(2, encodeForwardResponse({ batch, outcomes: [ok(1)] }));
  });
  assert.ok(growth < 1_000_000, `200 writes of 40 kB left ${growth} bytes`);
});
