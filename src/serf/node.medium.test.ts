import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import { connect, createConnection, type Socket } from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { fromUtf8, SeededRandom, silentLogger, utf8 } from '#base';
import { temporaryDirectory } from '#testing';
import { Keyring, local, type Member, Serf, SerfError } from './index.ts';
import { key, running, sees, start } from './test/node.ts';
import { encodeMessage } from './wire/codec.ts';
import { encodePacket } from './wire/packet.ts';

test('another protocol can use the TCP port, if its first byte is none of gossip', async () => {
  const guests: Socket[] = [];
  const guest = { firstBytes: [0xdc], accept: (socket: Socket) => void guests.push(socket) };
  const one = await start('host-of-guests', { guest });
  const { port } = one.localMember();
  const socket = connect(port, '127.0.0.1');
  socket.write(Buffer.of(0xdc, 1, 2));
  while (guests.length === 0) await new Promise((resolve) => setImmediate(resolve));
  const [bytes] = (await once(guests[0]!.resume(), 'data')) as [Buffer];
  assert.deepEqual([...bytes], [0xdc, 1, 2]);
  // Gossip uses the port as before, and does not close the connection when it stops.
  const other = await start('its-neighbour');
  await other.join([`127.0.0.1:${port}`]);
  await sees(one, 'its-neighbour', 'alive');
  await one.stop();
  guests[0]!.end('still open');
  assert.equal(String((await once(socket, 'data'))[0]), 'still open');
  socket.destroy();
});

test('members that join see each other with address and tags, and report a leave as a leave', async () => {
  const one = await start('one', { tags: { role: 'seed' } });
  const two = await start('two', { tags: new Map([['zone', 'b']]) });
  assert.equal(await two.join([one.address]), 1);
  await Promise.all([sees(one, 'two', 'alive'), sees(two, 'one', 'alive')]);
  assert.deepEqual([...two.member('one')!.tags], [['role', 'seed']]);
  assert.equal(`${two.member('one')!.address}:${two.member('one')!.port}`, one.address);
  assert.deepEqual(one.localMember().name, 'one');
  await Promise.all([two.leave(), sees(one, 'two', 'left')]);
  assert.throws(() => two.userEvent('late'), { code: 'left' });
  assert.equal(two.members().length, 2, 'what was known stays readable');
});

test('a member that stops without leaving has failed, and is alive again after a restart with the same name', async () => {
  const one = await start('one');
  const two = await start('two');
  await two.join([one.address]);
  await sees(one, 'two', 'alive');
  const { port } = two.localMember();
  await two.stop();
  await sees(one, 'two', 'failed');
  const again = await start('two', { bind: `127.0.0.1:${port}` });
  await again.join([one.address]);
  await sees(one, 'two', 'alive');
});

test('if the address is in use, the error names it', async () => {
  const one = await start('one');
  const two = new Serf({ name: 'two', bind: one.address });
  await assert.rejects(two.start(), (error: SerfError) => {
    assert.equal(error.code, 'address-in-use');
    assert.ok(error.message.includes(one.address), error.message);
    return true;
  });
});

test('all members receive changed tags, and tags above the limit are refused', async () => {
  const one = await start('one');
  const two = await start('two');
  await two.join([one.address]);
  await sees(one, 'two', 'alive');
  const updated = once(one, 'member-update');
  await two.setTags({ version: '2' });
  const [member] = (await updated) as [Member];
  assert.equal(member.tags.get('version'), '2');
  await assert.rejects(two.setTags({ big: 'x'.repeat(600) }), { code: 'too-large' });
  assert.equal(two.tags.get('version'), '2');
  assert.throws(() => new Serf({ name: 'x', tags: { big: 'x'.repeat(600) } }), { code: 'too-large' });
});

test('each member receives an event once, and an event above the limit is refused', async () => {
  const one = await start('one');
  const two = await start('two');
  await two.join([one.address]);
  await sees(one, 'two', 'alive');
  const heard = [once(one, 'user'), once(two, 'user')];
  two.userEvent('deploy', 'v1', { coalesce: false });
  for (const [event] of await Promise.all(heard)) {
    assert.equal(event.name, 'deploy');
    assert.equal(fromUtf8(event.payload), 'v1');
    assert.equal(event.coalesce, false);
  }
  assert.throws(() => one.userEvent('deploy', 'x'.repeat(600)), { code: 'too-large' });
});

test('a query collects acks and responses of the members that match its filters', async () => {
  const one = await start('one', { tags: { role: 'db' } });
  const two = await start('two', { tags: { role: 'web' } });
  const three = await start('three', { tags: { role: 'web' } });
  for (const serf of [one, two, three])
    serf.on('query', (query) => query.respond(new TextEncoder().encode(query.from)));
  await two.join([one.address]);
  await three.join([one.address]);
  await Promise.all([sees(one, 'three', 'alive'), sees(two, 'three', 'alive')]);
  const answers: string[] = [];
  const handle = one.query('who', 'payload', { filters: { tags: { role: 'web' } }, ack: true, timeoutMs: 10_000 });
  for await (const item of handle) {
    answers.push(`${item.from} ${item.type}`);
    if (item.type === 'response') assert.equal(fromUtf8(item.payload), 'one');
    if (answers.length === 4) break;
  }
  assert.deepEqual(answers.sort(), ['three ack', 'three response', 'two ack', 'two response']);
  const quick: unknown[] = [];
  for await (const item of one.query('who', '', { filters: { nodes: ['nobody'] }, timeoutMs: 50 })) quick.push(item);
  assert.deepEqual(quick, [], 'it ends at its timeout');
  assert.throws(() => one.query('big', 'x'.repeat(2000)), { code: 'too-large' });
});

test('a response that is too large or too late is refused', async () => {
  const one = await start('one');
  const asked = once(one, 'query');
  const handle = one.query('who', '', { timeoutMs: 5000 });
  const [query] = await asked;
  assert.throws(() => query.respond(new Uint8Array(2000)), { code: 'too-large' });
  query.respond(new Uint8Array(3));
  assert.throws(() => query.respond(new Uint8Array(3)), { code: 'timeout' });
  const { value } = await handle.next();
  assert.equal(value?.type, 'response');
  handle.close();
});

test('members with different labels ignore each other', async () => {
  const one = await start('one', { label: 'blue' });
  const two = await start('two', { label: 'blue' });
  const three = await start('three', { label: 'green' });
  await two.join([one.address]);
  await assert.rejects(three.join([one.address]), { code: 'join-failed' });
  assert.equal(one.members().length, 2);
});

test('a packet with label, encryption and checksum does not exceed the packet size', async () => {
  const largest = { bytes: 0 };
  const sink = createSocket('udp4').bind(0, '127.0.0.1');
  await once(sink, 'listening');
  sink.on('message', (bytes) => {
    largest.bytes = Math.max(largest.bytes, bytes.length);
  });
  const label = 'l'.repeat(200);
  const keyring = new Keyring([Buffer.from(key, 'base64')]);
  const one = await start('one', { label, keyring, compress: false });
  // A UDP socket that never answers receives the gossip. A packet from us announces it as a member.
  const alive = encodeMessage({
    type: 'alive',
    node: 'sink',
    incarnation: 1,
    addr: Uint8Array.of(127, 0, 0, 1),
    port: sink.address().port,
    meta: Uint8Array.of(0xff, 0x80),
    vsn: Uint8Array.of(1, 5, 2, 2, 5, 5),
  });
  const packet = encodePacket([alive], { keyring, label: utf8(label), checksum: true, compress: false });
  const joined = once(one, 'member-join');
  sink.send(packet, one.localMember().port, '127.0.0.1');
  await joined;
  for (let i = 0; i < 30; i++) one.userEvent(`event${i}`, 'x'.repeat(97));
  const signal = AbortSignal.timeout(10_000);
  while (largest.bytes < 1250) await once(sink, 'message', { signal });
  sink.close();
  assert.ok(largest.bytes <= 1400, `the largest has ${largest.bytes} bytes`);
});

test('invalid packets and streams are dropped and counted, and the node keeps running', async () => {
  const one = await start('one');
  const two = await start('two');
  await two.join([one.address]);
  const { port } = one.localMember();
  const random = new SeededRandom(35);
  const noise = (bytes: number): Uint8Array => Uint8Array.from({ length: bytes }, () => random.below(256));
  const socket = createSocket('udp4');
  for (let type = 0; type < 16; type++)
    for (let i = 0; i < 10; i++) socket.send(Uint8Array.of(type, ...noise(40)), port, '127.0.0.1');
  for (const bytes of [noise(300), Uint8Array.of(6, 0xdf, 255, 255, 255, 255), Uint8Array.of(10, 255, 255, 255, 255)]) {
    const stream = createConnection({ host: '127.0.0.1', port });
    stream.on('error', () => {});
    stream.resume().end(bytes);
    await new Promise((resolve) => stream.once('close', resolve));
  }
  const heard = once(one, 'user');
  two.userEvent('after the noise');
  await heard;
  socket.close();
  const { packetFaults, streamFaults } = one.stats();
  assert.ok(packetFaults > 100, `${packetFaults} packets`);
  assert.ok(streamFaults >= 2, `${streamFaults} streams`);
  assert.deepEqual(
    one
      .members()
      .map(({ name }) => name)
      .sort(),
    ['one', 'two'],
  );
});

test('with a snapshot, a restarted member finds its pool again, unless it left', async () => {
  const folder = temporaryDirectory('serf-');
  const snapshotPath = join(folder, 'snapshot');
  const one = await start('one');
  const two = await start('two', { snapshotPath });
  await two.join([one.address]);
  await sees(two, 'one', 'alive');
  two.userEvent('seen before');
  const { port } = two.localMember();
  await two.stop();
  const text = await readFile(snapshotPath, 'utf8');
  assert.match(text, new RegExp(`^alive: one ${one.address}$`, 'm'));
  assert.match(text, /^event-clock: 1$/m);
  const warned: string[] = [];
  const logger = { ...silentLogger, warn: (_: object, message: string) => void warned.push(message) };
  const again = new Serf({ ...local(), name: 'two', bind: `127.0.0.1:${port}`, snapshotPath, logger });
  running.push(again);
  const repeated: string[] = [];
  again.on('user', (event) => repeated.push(event.name));
  await again.start();
  await sees(again, 'one', 'alive');
  await sees(one, 'two', 'alive');
  assert.deepEqual(repeated, []);
  assert.deepEqual(warned, [], 'itself, which the snapshot may have too, it does not miss');
  await again.leave();
  assert.match(await readFile(snapshotPath, 'utf8'), /^leave$/m);
  const third = await start('two', { bind: `127.0.0.1:${port}`, snapshotPath });
  assert.equal(third.members().length, 1);
  await third.stop();
});

test('a snapshot file that cannot be used causes an error at the start', async () => {
  const serf = new Serf({ name: 'one', bind: '127.0.0.1:0', snapshotPath: '/nowhere/snapshot' });
  await assert.rejects(serf.start(), { code: 'io' });
  const folder = temporaryDirectory('serf-');
  const keyringFile = join(folder, 'keyring.json');
  await writeFile(keyringFile, '{"keys": 1}');
  await assert.rejects(new Serf({ name: 'one', bind: '127.0.0.1:0', keyringFile }).start(), { code: 'keyring' });
});

test('an error names the invalid option and its valid values', () => {
  assert.throws(() => new Serf({ name: '' }), /name must be a string of 1 to 128 characters, got ""/);
  assert.throws(() => new Serf({ name: 'a', bind: 'nonsense:x' }), /bind must be host:port/);
  assert.throws(
    () => new Serf({ name: 'a', probeIntervalMs: 0 }),
    /probeIntervalMs must be a number of at least 1, got 0/,
  );
  assert.throws(() => new Serf({ name: 'a', userEventSizeBytes: 10_000 }), /must be at most 9216/);
  assert.throws(() => new Serf({ name: 'a', label: 'x'.repeat(300) }), /label must be at most 255 bytes/);
  assert.throws(() => new Serf({ name: 'a', keyring: ['AAAA'] }), { code: 'keyring' });
  assert.throws(() => new Serf({ name: 'a', keyring: ['not base64!'] }), { code: 'keyring' });
});

test('an unknown option is rejected with the known ones', () => {
  assert.throws(
    () => new Serf({ ...local(), name: 'a', snapshotpath: 'x' } as never),
    /new Serf has no option "snapshotpath"; valid options are name, .*probeIntervalMs.*; did you mean snapshotPath\?/,
  );
});

test('before the start and after the stop, methods throw an error with the reason', async () => {
  const serf = new Serf({ name: 'a', bind: '127.0.0.1:0' });
  assert.throws(() => serf.members(), { code: 'not-running' });
  await serf.start();
  await assert.rejects(serf.start(), { code: 'not-running' });
  await serf.stop();
  await serf.stop();
  assert.throws(() => serf.query('x'), SerfError);
});

test('an exception in a listener does not stop the node, and is not swallowed', async () => {
  const script = `
    import { local, Serf } from ${JSON.stringify(new URL('./index.ts', import.meta.url).href)};
    process.on('uncaughtException', (error) => console.log('uncaught', error.message));
    const [one, two] = ['one', 'two'].map((name) => new Serf({ ...local(), name, bind: '127.0.0.1:0' }));
    await one.start();
    await two.start();
    one.once('member-join', () => {
      throw new Error('from a listener');
    });
    await two.join([one.address]);
    one.on('user', ({ name }) => {
      console.log(name, one.member('two').status);
      process.exit(0);
    });
    two.userEvent('later');
  `;
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', script]);
  assert.deepEqual(stdout.trim().split('\n'), ['uncaught from a listener', 'later alive']);
});

test('a member can have the name __proto__', async () => {
  const one = await start('__proto__', { tags: { __proto__x: '1' } });
  const two = await start('constructor');
  await two.join([one.address]);
  await sees(one, 'constructor', 'alive');
  assert.equal(two.member('__proto__')?.status, 'alive');
});
