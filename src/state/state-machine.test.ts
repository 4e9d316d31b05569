import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fromUtf8, utf8 } from '#base';
import {
  type Command,
  CommandType,
  ConditionType,
  encodeLogEntry,
  type Reply,
  ReplyType,
  type SetCommand,
  typedValue,
} from '#protocol';
import { ConfChangeType } from '#raft';
import { workBudget } from './store-limiter.ts';
import { confState, cut, del, failed, identity, Machine, ok, set, start } from './test/state-machine.ts';

test('each write that changes something has the next revision, and a read returns it', () => {
  const machine = new Machine();
  assert.deepEqual(machine.apply(set('a', '1'), set('b', '2')), [ok(1), ok(2)]);
  assert.deepEqual(machine.one(set('a', '3')), ok(3));
  assert.equal(machine.get('a'), '3');
  assert.equal(machine.inner.read(utf8('a'))?.revision, 3);
  assert.equal(machine.inner.read(utf8('b'))?.revision, 2);
  assert.deepEqual(machine.one(del('a')), ok(4));
  assert.equal(machine.get('a'), undefined);
  assert.deepEqual(machine.one(del('a')), { type: ReplyType.notFound, revision: 0 });
  assert.equal(machine.inner.revision, 4, 'a delete of nothing changes nothing');
});

test('a failed condition changes nothing and returns the current revision', () => {
  const machine = new Machine();
  const absent = { type: ConditionType.absent, revision: 0 };
  const present = { type: ConditionType.present, revision: 0 };
  const at = (revision: number) => ({ type: ConditionType.revision, revision });
  assert.deepEqual(machine.one(set('a', '0', { condition: present })), failed(0));
  assert.deepEqual(machine.one(set('a', '0', { condition: at(1) })), failed(0));
  assert.deepEqual(machine.one(set('a', '1', { condition: absent })), ok(1));
  assert.deepEqual(machine.one(set('a', '2', { condition: absent })), failed(1));
  assert.deepEqual(machine.one(set('a', '2', { condition: at(9) })), failed(1));
  assert.equal(machine.get('a'), '1');
  assert.deepEqual(machine.one(set('a', '2', { condition: at(1) })), ok(2));
  assert.deepEqual(machine.one(set('a', '3', { condition: present })), ok(3));
  assert.deepEqual(machine.one(del('a', at(2))), failed(3));
  assert.deepEqual(machine.one(del('a', at(3))), ok(4));
  assert.equal(machine.inner.revision, 4);
});

test('of two conditional writes in one entry, the second sees the effect of the first', () => {
  const machine = new Machine();
  const absent = { type: ConditionType.absent, revision: 0 };
  assert.deepEqual(machine.apply(set('lock', 'a', { condition: absent }), set('lock', 'b', { condition: absent })), [
    ok(1),
    failed(1),
  ]);
  assert.equal(machine.get('lock'), 'a');
});

test('a key expires when its ttl has passed in log time, to the millisecond, and then counts as missing', () => {
  const machine = new Machine();
  machine.apply(set('brief', 'x', { ttlMs: 100 }), set('long', 'y', { ttlMs: 1_000 }), set('ever', 'z'));
  assert.equal(machine.inner.read(utf8('brief'))?.expiresAtMs, start + 100);
  machine.nowMs = start + 99;
  machine.apply();
  assert.equal(machine.get('brief'), 'x');
  machine.nowMs = start + 100;
  machine.apply();
  assert.equal(machine.get('brief'), undefined);
  assert.deepEqual(
    machine.one(set('brief', 'new', { condition: { type: ConditionType.absent, revision: 0 } })).type,
    1,
  );
  machine.nowMs = start + 1_000_000;
  machine.apply();
  assert.equal(machine.get('long'), undefined);
  assert.equal(machine.get('ever'), 'z');
});

test('log time never goes back: an entry with a lower stamp is applied at the highest stamp so far', () => {
  const machine = new Machine();
  machine.apply();
  machine.nowMs = start - 500;
  machine.apply(set('a', 'x', { ttlMs: 100 }));
  assert.equal(machine.inner.stampMs, start);
  assert.equal(machine.inner.read(utf8('a'))?.expiresAtMs, start + 100);
  assert.deepEqual(machine.stamps, [start], 'only a new stamp is told');
});

test('the cache evicts entries to stay within its limit, or refuses writes with the policy none', () => {
  const evicting = new Machine(10_000);
  for (let i = 0; i < 200; i++) assert.equal(evicting.one(set(`k${i}`, 'v'.repeat(100))).type, ReplyType.ok);
  assert.ok(evicting.inner.store.stats().liveBytes <= 10_000);
  assert.equal(evicting.get('k199'), 'v'.repeat(100));

  const full = new Machine(1_000, 'none');
  let reply: Reply = ok(0);
  for (let i = 0; reply.type === ReplyType.ok; i++) reply = full.one(set(`k${i}`, 'v'.repeat(100)));
  assert.deepEqual(reply, { type: ReplyType.full, revision: 0 });
  const { revision } = full.inner;
  assert.equal(full.one(set('huge', 'v'.repeat(2_000))).type, ReplyType.tooLarge);
  assert.equal(full.inner.revision, revision);
});

test('no command that a log can contain makes apply throw, because this would stop all nodes', () => {
  const full = new Machine(1_000, 'none');
  full.apply(set('k', 'v'.repeat(420)), set('other', 'v'.repeat(420)));
  const write = (key: string, bytes: number) => ({ key: utf8(key), value: new Uint8Array(bytes), ttlMs: 0, flags: 0 });
  // The memory of the first value must not be counted as free a second time.
  const twice = [write('k', 10), write('k', 10), write('new', 850)];
  assert.equal(full.one({ type: CommandType.setMany, sets: twice }).type, ReplyType.full);

  const machine = new Machine();
  const edge = Number.MAX_SAFE_INTEGER;
  assert.equal(machine.one(set('a', 'x', { ttlMs: edge })).type, ReplyType.ok);
  machine.one({ type: CommandType.configure, maxBytes: 0, eviction: 'sieve' });
  assert.equal(machine.one(set('a', 'x')).type, ReplyType.tooLarge);
  machine.one({ type: CommandType.configure, maxBytes: edge, eviction: 'sieve' });
  machine.apply({ type: CommandType.openSession, ttlMs: edge }, { type: CommandType.closeSession, id: edge });
  machine.apply({ type: CommandType.touch, keys: [new Uint8Array(), utf8('none')] });
  const session = { session: machine.inner.revision, sequence: edge, lowestUnanswered: edge };
  machine.one(set('', '', { session }));
  machine.one(del('', { type: ConditionType.revision, revision: edge }));
  assert.throws(() => machine.one({ ...set('a', 'x'), flags: 2 ** 32 } as Command), /flags must be from 0 to 2\^32-1/);
});

test('configure sets the limit at once; a stored policy can change only while the cache is empty', () => {
  const machine = new Machine();
  assert.deepEqual(machine.one({ type: CommandType.configure, maxBytes: 5_000, eviction: 'fifo' }), ok(1));
  assert.equal(machine.inner.store.stats().maxBytes, 5_000);
  machine.one(set('a', 'x'.repeat(1_000)));
  machine.one(set('b', 'x'.repeat(1_000)));
  assert.equal(machine.one({ type: CommandType.configure, maxBytes: 5_000, eviction: 'sieve' }).type, 3);
  assert.equal(machine.one({ type: CommandType.configure, maxBytes: 1_500, eviction: 'fifo' }).type, ReplyType.ok);
  assert.equal(machine.get('a'), undefined, 'the first in went first');
  assert.equal(machine.get('b'), 'x'.repeat(1_000));
  machine.one(del('b'));
  assert.equal(machine.one({ type: CommandType.configure, maxBytes: 5_000, eviction: 'no such policy' }).type, 3);
});

test('a change of policy on an empty cache keeps log time', () => {
  const machine = new Machine();
  machine.apply({ type: CommandType.configure, maxBytes: 1_048_576, eviction: 'fifo' }, set('a', 'x', { ttlMs: 10 }));
  machine.nowMs += 10;
  machine.apply();
  assert.equal(machine.get('a'), undefined);
});

test('the identities of members are added and removed by membership changes', async () => {
  const machine = new Machine();
  const { inner } = machine;
  inner.applyMembership(
    { changes: [{ type: ConfChangeType.addNode, nodeId: 7 }], context: identity('n1') },
    confState([7]),
  );
  inner.applyMembership(
    { changes: [{ type: ConfChangeType.addLearner, nodeId: 8 }], context: identity('n2') },
    confState([7], [8]),
  );
  // A promotion has no context, and must not delete the name.
  inner.applyMembership({ changes: [{ type: ConfChangeType.addNode, nodeId: 8 }] }, confState([7, 8]));
  assert.deepEqual(inner.directory.get(8), { name: 'n2', rpcAddr: 'n2:9200' });
  const copy = new Machine();
  await copy.inner.restore(cut(machine.bytes()));
  assert.deepEqual([...copy.inner.directory.entries()], [...inner.directory.entries()]);
  inner.applyMembership({ changes: [{ type: ConfChangeType.removeNode, nodeId: 7 }] }, confState([8]));
  assert.equal(inner.directory.get(7), undefined);
  assert.notEqual(inner.stateHash(), copy.inner.stateHash(), 'the members are part of the hash');
});

test('an entry of an unknown format, type or command throws, and none of it is applied', () => {
  const machine = new Machine();
  machine.one(set('a', '1'));
  const hash = machine.inner.stateHash();
  const entry = encodeLogEntry({ stampMs: start + 1, commands: [set('a', '2'), set('b', '3')] }).slice();
  for (const [at, value] of [
    [0, 2],
    [1, 9],
    [13, 99],
  ] as const) {
    const broken = entry.slice();
    broken[at] = value;
    assert.throws(() => machine.inner.apply({ data: broken }), { name: 'BytesError' });
  }
  assert.throws(() => machine.inner.apply({ data: entry.subarray(0, entry.length - 1) }), { name: 'BytesError' });
  assert.equal(machine.inner.stateHash(), hash);
});

test('if many entries expire together, each log entry removes a limited number, and reads see none of them', () => {
  const machine = new Machine(10_000_000);
  const count = workBudget * 2 + 10;
  for (let i = 0; i < count; i++) machine.one(set(`k${i}`, 'v', { ttlMs: 50 }));
  machine.nowMs += 50;
  const left: number[] = [];
  for (let i = 0; i < 3; i++) {
    machine.apply();
    left.push(machine.inner.store.stats().entries);
    assert.equal(machine.get('k0'), undefined);
    assert.equal(machine.get(`k${count - 1}`), undefined, 'due and still there, it is not seen');
    if (i < 2) assert.equal(machine.inner.store.nextExpiryMs(), machine.nowMs);
  }
  assert.deepEqual(left, [workBudget + 10, 10, 0]);
  assert.equal(machine.inner.store.nextExpiryMs(), undefined);
});

test('after a limit was lowered, each log entry evicts a limited number of entries', () => {
  const machine = new Machine(10_000_000);
  for (let i = 0; i < workBudget + 100; i++) machine.one(set(`k${i}`, 'v'));
  machine.one({ type: CommandType.configure, maxBytes: 0, eviction: 'sieve' });
  assert.equal(machine.inner.store.stats().entries, 100);
  machine.apply();
  assert.equal(machine.inner.store.stats().entries, 0);
});

test('without eviction, expired entries are removed before the cache counts as full', () => {
  const machine = new Machine(2_000_000, 'none');
  const many = workBudget * 3;
  for (let i = 0; i < many; i++) machine.one(set(`brief-${i}`, 'x'.repeat(200), { ttlMs: 1_000 }));
  const rest = 2_000_000 - machine.inner.store.stats().liveBytes;
  const room = 'x'.repeat(rest + 900_000);
  assert.equal(machine.one(set('large', room)).type, ReplyType.full);
  machine.nowMs += 1_000;
  // A single log entry expires fewer entries than the large value needs.
  assert.equal(machine.one(set('large', room)).type, ReplyType.ok);
  const left = machine.inner.store.stats().entries - 1;
  assert.ok(left > 0, 'no more than is needed is removed at once');
  const sets = [{ key: utf8('other'), value: utf8('x'.repeat(left * 200)), ttlMs: 0, flags: 0 }];
  assert.equal(machine.one({ type: CommandType.setMany, sets }).type, ReplyType.ok);
  assert.equal(machine.one(set('too much', room)).type, ReplyType.full, 'full is full where nothing is due');
});

test('a read returns a value without the media type that is stored before it', async () => {
  const machine = new Machine();
  const stored = typedValue('image/x-strange; v=1', utf8('v'));
  machine.one({ ...set('k', ''), ...stored } as SetCommand);
  const healed = new Machine();
  await healed.inner.restore(cut(machine.bytes()));
  for (const one of [machine, healed]) {
    const found = one.inner.read(utf8('k'))!;
    assert.equal(found.contentType, 'image/x-strange; v=1');
    assert.equal(fromUtf8(found.value), 'v');
  }
  assert.equal(healed.inner.stateHash(), machine.inner.stateHash());
});

test('only large values count as bulk bytes, so a log of small ones stays short', () => {
  const machine = new Machine();
  machine.apply(set('small', 'x'.repeat(2_000)), set('large', 'x'.repeat(50_000)));
  machine.apply(set('small', 'x'.repeat(2_000)));
  assert.equal(machine.inner.bulkBytes, 50_000);
});

test("writes before a log's first configure get the same revisions with any local policy", () => {
  const policies = ['sieve', 's3fifo', 'fifo', 'volatile', 'none'] as const;
  for (const eviction of policies)
    for (const local of policies) {
      const [first, other] = [eviction, local].map((option) => {
        const machine = new Machine(1_048_576, option);
        const replies = machine.apply(
          set('early', '1'),
          { type: CommandType.configure, maxBytes: 5_000, eviction },
          set('late', '1'),
          set('late', '2', { condition: { type: ConditionType.revision, revision: 3 } }),
        );
        assert.deepEqual(replies, [ok(1), ok(2), ok(3), ok(4)], `${local}, then ${eviction}`);
        assert.deepEqual([machine.get('early'), machine.inner.eviction], ['1', eviction]);
        for (let at = 0; at < 20; at++) machine.one(set(`key-${at}`, 'x'.repeat(500)));
        return machine.inner.stateHash();
      });
      // These are the defaults. Other policies may put the early key into different queues.
      if ([eviction, local].every((policy) => policy === 'sieve' || policy === 'none')) assert.equal(other, first);
    }
});

test('once a command or a snapshot has set the policy, configure cannot replace it while there are keys', async () => {
  const configure = { type: CommandType.configure, maxBytes: 5_000, eviction: 'sieve' } as const;
  const [bootstrapped, switched, restored] = [new Machine(), new Machine(), new Machine()];
  bootstrapped.apply(configure, set('a', '1'));
  switched.apply({ ...configure, only: 'eviction' }, set('a', '1'));
  await restored.inner.restore(cut(bootstrapped.bytes()));
  for (const machine of [bootstrapped, switched, restored])
    assert.equal(machine.one({ ...configure, eviction: 'fifo' }).type, ReplyType.preconditionFailed);
});

test('a change of only the policy keeps the limit, even without keys', () => {
  const machine = new Machine();
  machine.one({ type: CommandType.configure, maxBytes: 5_000, eviction: 'sieve' });
  machine.one({ type: CommandType.configure, only: 'eviction', maxBytes: 9_000, eviction: 'none' });
  assert.deepEqual([machine.inner.store.stats().maxBytes, machine.inner.eviction], [5_000, 'none']);
});

test('a change of only the limit does not count as the first policy of a log', () => {
  const configure = { type: CommandType.configure, maxBytes: 5_000, eviction: 'sieve' } as const;
  const machine = new Machine(1_048_576, 'none');
  assert.deepEqual(machine.apply(set('a', '1'), { ...configure, only: 'maxBytes' }, configure), [ok(1), ok(2), ok(3)]);
});
