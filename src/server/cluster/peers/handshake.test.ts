import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BytesError } from '#base';
import { oldestLevel } from '../../log/feature-gate.ts';
import {
  decodeHello,
  decodeHelloResponse,
  encodeHello,
  encodeHelloResponse,
  encodeResponseFields,
  HelloStatus,
  peerPreface,
  respondToHello,
  splitHandshake,
} from './handshake.ts';

const hello = {
  protocolMin: 1,
  protocolMax: 2,
  feature: oldestLevel,
  cluster: 'c1',
  from: 5,
  to: 6,
  name: 'n',
  nonce: new Uint8Array([7, 8]),
};

test('the encoding of a hello never changes', () => {
  const body = '01' + '01' + '0008' + '026331' + '0000000000000005' + '0000000000000006' + '016e' + '020708';
  assert.equal(
    Buffer.from(encodeHello({ ...hello, protocolMax: 1, feature: 8 })).toString('hex'),
    `dc504545520d0a00${'001c'}${body}`,
  );
});

test('a hello and its answer are complete however the stream is split, and the following bytes are kept', () => {
  const stream = Buffer.concat([encodeHello(hello), Buffer.from('rest')]);
  for (let length = 0; length < stream.length - 4; length++)
    assert.equal(splitHandshake(stream.subarray(0, length), peerPreface.length), undefined);
  const taken = splitHandshake(stream, peerPreface.length);
  assert.deepEqual(decodeHello(taken!.body), { ...hello, time: undefined });
  assert.equal(Buffer.from(taken!.rest).toString(), 'rest');
  const answer = respondToHello(hello, { id: 6, cluster: 'c1' });
  assert.equal(answer.status, HelloStatus.ok);
  const fields = encodeResponseFields(answer);
  const proof = new Uint8Array([9]);
  const whole = splitHandshake(encodeHelloResponse(fields, proof), 0)!.body;
  assert.deepEqual(decodeHelloResponse(whole), { answer, fields, proof, gossip: undefined, time: undefined });
});

test('both sides send their time at the end, where earlier versions ignore it', () => {
  const time = { wallMs: 0x0102, logMs: 3 };
  const bytes = '0000000000000102' + '0000000000000003';
  const said = splitHandshake(encodeHello({ ...hello, time }), peerPreface.length)!.body;
  const bare = splitHandshake(encodeHello(hello), peerPreface.length)!.body;
  assert.equal(Buffer.from(said).toString('hex'), Buffer.from(bare).toString('hex') + bytes);
  assert.deepEqual(decodeHello(said).time, time);
  const fields = encodeResponseFields(respondToHello(hello, { id: 6, cluster: 'c1' }));
  const answer = (gossip?: { port: number; name: string }): Uint8Array =>
    splitHandshake(encodeHelloResponse(fields, new Uint8Array(), gossip, time), 0)!.body;
  // An earlier version reads port 0 as missing gossip.
  assert.equal(Buffer.from(answer()).toString('hex'), `${Buffer.from(fields).toString('hex')}00000000${bytes}`);
  const { gossip, time: told } = decodeHelloResponse(answer());
  assert.deepEqual([gossip, told], [undefined, time]);
  assert.deepEqual(decodeHelloResponse(answer({ port: 9, name: 'n' })).time, time);
});

test('a refusal contains the gossip port after the proof, and then the name, where earlier versions ignore them', () => {
  const answer = respondToHello(hello, { id: 6, cluster: undefined });
  const bare = splitHandshake(encodeHelloResponse(encodeResponseFields(answer), new Uint8Array()), 0)!.body;
  const text = Buffer.from('this node has not joined a cluster yet');
  const fields = Buffer.concat([Buffer.from(`05000010${'0000000000000000'}26`, 'hex'), text, Buffer.from('00', 'hex')]);
  assert.equal(Buffer.from(bare).toString('hex'), `${fields.toString('hex')}00`);
  const tell = (name: string): Uint8Array =>
    splitHandshake(encodeHelloResponse(fields, new Uint8Array(), { port: 9_000, name }), 0)!.body;
  assert.equal(Buffer.from(tell('n6')).toString('hex'), `${Buffer.from(bare).toString('hex')}2328026e36`);
  const told = (...tail: number[]): unknown => decodeHelloResponse(Buffer.concat([bare, Uint8Array.from(tail)])).gossip;
  assert.deepEqual(told(0x23, 0x28, 2, 0x6e, 0x36), { port: 9_000, name: 'n6' });
  assert.deepEqual(told(0x23, 0x28, 2, 0x6e, 0x36, 7, 7), { port: 9_000, name: 'n6' }, 'of a later version');
  assert.deepEqual(told(0x23, 0x28), { port: 9_000, name: '' }, 'of an earlier one');
  assert.equal(told(), undefined, 'of one still earlier');
  assert.equal(told(0, 0, 2, 0x6e, 0x36), undefined, 'no node has its gossip at port 0');
  assert.deepEqual(decodeHelloResponse(tell('n'.repeat(128))).gossip, { port: 9_000, name: 'n'.repeat(128) });
  assert.throws(() => told(0x23, 0x28, 0x81, 1, ...Buffer.alloc(129)), /the node name is 129 bytes; the limit is 128/);
  for (const cut of [[0x23], [0x23, 0x28, 3, 0x6e, 0x36]]) assert.throws(() => told(...cut), BytesError);
});

test('another cluster, another node and another protocol are refused with the reason', () => {
  assert.equal(respondToHello(hello, { id: 6, cluster: 'c2' }).status, HelloStatus.foreignCluster);
  assert.equal(respondToHello(hello, { id: 7, cluster: 'c1' }).status, HelloStatus.otherNode);
  assert.equal(respondToHello(hello, { id: 6, cluster: undefined }).status, HelloStatus.noCluster);
  const newer = respondToHello({ ...hello, protocolMin: 3, protocolMax: 4 }, { id: 6, cluster: 'c1' });
  assert.equal(newer.status, HelloStatus.protocol);
  assert.match(newer.message, /3 to 4, but this node supports 2 to 2/);
});

test('a handshake with a long stated length is refused before memory is allocated', () => {
  assert.throws(() => splitHandshake(Uint8Array.of(0xff, 0xff), 0), /the limit is 1024/);
});
