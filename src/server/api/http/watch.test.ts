import assert from 'node:assert/strict';
import { test } from 'node:test';
import { set } from '#state/testing';
import { until } from '#testing';
import { progressIntervalMs } from '../../replica/watch/watch-service.ts';
import { Client, get, start } from '../../test/http.ts';
import { cluster, Watched } from '../../test/watched.ts';

/** A header for the fast path, and one for node:http. */
const ways = { 'fast path': '', 'node:http': 'TE: trailers\r\n' };

for (const [way, more] of Object.entries(ways)) {
  test(`server-sent events contain changes with their positions, and continue after the last one (${way})`, async () => {
    const watched = new Watched();
    const { port } = await start({ watches: watched.service });
    const client = new Client(port).send(get('-/watch?prefix=a%20', more));
    await until('the first position', () => client.text.includes(`id: ${cluster}-0\n\n`));
    assert.match(client.text, /^HTTP\/1\.1 200 OK\r\ncontent-type: text\/event-stream; charset=utf-8\r\n/i);
    assert.match(client.text, /\r\nconnection: close\r\n/i);
    watched.machine.applyAt(1, set('b', '1'), set('a b', '1'));
    const event = `id: ${cluster}-1-2\ndata: {"kind":"set","key":"a%20b","revision":2}\n\n`;
    await until('the change', () => client.text.includes(event));
    watched.machine.applyAt(2, set('b', '1'));
    watched.clock.pass(progressIntervalMs);
    await until('the position', () => client.text.includes(`id: ${cluster}-2\n\n`));
    const back = new Client(port).send(get('-/watch?key=a&key=b', `${more}Last-Event-ID: ${cluster}-1\r\n`));
    await until('what came since', () => back.text.includes(`id: ${cluster}-2-1\ndata: {"kind":"set","key":"b"`));
    watched.service.leave();
    await Promise.all([client.closed(), back.closed()]);
    assert.match(
      client.text,
      /\n: this node is stopping; continue the watch on another node from its last position\n\n/,
    );
  });
}

test('a watch that has missed changes reports this in an event and continues', async () => {
  const watched = new Watched();
  const { port } = await start({ watches: watched.service });
  for (let i = 1; i <= 100; i++) watched.machine.applyAt(i, set(`${i}`.padEnd(10_000, 'x'), '1'));
  const client = new Client(port).send(get(`-/watch?position=${cluster}-1`));
  const event = `event: compacted\ndata: {"kind":"compacted"}\nid: ${cluster}-100\n\n`;
  await until('the event', () => client.text.includes(event));
  watched.machine.applyAt(101, set('k', '1'));
  await until('the next change', () => client.text.includes('"key":"k"'));
});

test('an invalid watch is refused like any request, and a watch ends when its client disconnects', async () => {
  const { service, clock } = new Watched();
  const { port } = await start({ watches: service });
  const refused = async (request: string, status: number, text: RegExp): Promise<void> => {
    const client = new Client(port).send(request);
    await client.answers(1);
    assert.deepEqual(client.statuses, [status]);
    await until(`${text} in ${client.text}`, () => text.test(client.text));
  };
  await refused(get('-/watch?prefix=a&key=b'), 400, /a watch must have either a prefix or keys, not both/);
  await refused(get('-/watch?cursor=a'), 400, /has no parameter "cursor"; valid parameters: prefix, key, position/);
  await refused(get(`-/watch?position=${cluster}-7`), 400, /is later than/);
  await refused(get('-/watch', 'Last-Event-ID: fedcba9876543210-7\r\n'), 400, /is from cluster/);
  await refused('POST /-/watch HTTP/1.1\r\nHost: h\r\nContent-Length: 0\r\n\r\n', 405, /allow: GET\r\n/i);
  const client = new Client(port).send(get('-/watch'));
  await until('it is open', () => service.size === 1);
  client.socket.destroy();
  // A client that has ended its side may still read. The next event shows that it has gone.
  await until('it is closed', () => {
    clock.pass(progressIntervalMs);
    return service.size === 0;
  });
});
