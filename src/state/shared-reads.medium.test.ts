import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MessageChannel, receiveMessageOnPort } from 'node:worker_threads';
import { fromUtf8, utf8 } from '#base';
import { type Command, CommandType, encodeLogEntry, keyIn, type SetCommand } from '#protocol';
import { SharedReader, type SharingMessage, StoreSharing } from '#store';
import { CacheStateMachine } from './state-machine.ts';
import { set } from './test/state-machine.ts';

const sets = ['a', 'b'].map((key) => set(key, 'new') as SetCommand);
const changesOfSeveralEntries: Readonly<Record<string, Command>> = {
  'several writes': { type: CommandType.setMany, sets },
  'a transaction': { type: CommandType.transaction, checks: [], writes: sets },
  'the deletion of a database': { type: CommandType.flush, database: 0 },
  'an exchange of databases': { type: CommandType.swap, databases: [0, 1] },
};

for (const [name, command] of Object.entries(changesOfSeveralEntries))
  test(`other threads see all changes of ${name} at once`, () => {
    const sharing = new StoreSharing();
    const machine = new CacheStateMachine({ maxBytes: 1_048_576, eviction: 'none', sharing });
    const { port1, port2 } = new MessageChannel();
    port2.unref();
    const reader = new SharedReader(
      sharing.open(port1),
      () => receiveMessageOnPort(port2)?.message as SharingMessage | undefined,
    );
    const read = (): readonly (string | undefined)[] =>
      ['a', 'b'].map((key) => {
        const found = reader.view(utf8(key));
        return found === 'ask' ? found : found && fromUtf8(found.bytes.slice(found.at, found.at + found.length));
      });
    const apply = (...commands: Command[]) => machine.apply({ data: encodeLogEntry({ stampMs: 1, commands }) });
    const inOther = (key: string): Command => ({ ...(set(key, 'new') as SetCommand), key: keyIn(1, utf8(key)) });
    apply(set('a', 'old'), set('b', 'old'), inOther('a'), inOther('b'));
    assert.deepEqual(read(), ['old', 'old']);
    let seen: readonly (string | undefined)[] = [];
    machine.onChange = () => {
      seen = read();
    };
    apply(command);
    assert.deepEqual(seen, ['ask', 'ask']);
    assert.deepEqual(read(), command.type === CommandType.flush ? [undefined, undefined] : ['new', 'new']);
  });
