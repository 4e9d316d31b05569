import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { RespMap } from './reply.ts';
import { hostInSlots } from './slot-host.ts';

test('the endpoint ? is not the host that was asked, but the address in the metadata', () => {
  const [name, ip] = [utf8('ip'), utf8('10.0.0.2')];
  assert.equal(hostInSlots([utf8('?'), 6379, utf8('id'), [name, ip]]), '10.0.0.2');
  assert.equal(hostInSlots([utf8('?'), 6379, utf8('id'), new RespMap([[name, ip]])]), '10.0.0.2');
  assert.equal(hostInSlots([utf8('?'), 6379, utf8('id'), []]), undefined);
  assert.equal(hostInSlots([utf8('one'), 6379, utf8('id'), [name, ip]]), 'one');
  assert.equal(hostInSlots([null, 6379]), '');
});
