import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type RelayMessage, RelayTopic } from '#protocol/commands';
import type { RespClient } from '../command/command.ts';
import { admitCommand } from '../connection/admission.ts';
import { commands } from '../connection/table.ts';
import { Monitors } from '../shared/monitors.ts';
import { Scripts, sha1 } from '../shared/scripts.ts';
import { receiveScript } from './script-sharing.ts';

/** Clients of one node, and the scripts of this node and of another one. */
function cluster() {
  const nodes = [new Scripts({ monotonicMs: () => 0 }), new Scripts({ monotonicMs: () => 0 })] as const;
  const send = ({ topic, parts }: RelayMessage): void =>
    receiveScript(parts[0]!, topic === RelayTopic.readerScript ? parts[1] : undefined, nodes[1]);
  const server = {
    scripts: nodes[0],
    relay: { send, queryAll: async () => [] },
    monitors: new Monitors(),
    serving: { check: () => {} },
  };
  const connect = (access: 'read' | 'write', authorization: string) => {
    const client = { access, authorization, writer: { version: 2 }, server } as unknown as RespClient;
    return (...words: readonly string[]): void => {
      const args = words.map((word) => Buffer.from(word));
      const command = admitCommand(commands.lookup(args[0]!), args, client);
      if (command.kind === 'session') void command.run(args, client);
    };
  };
  const knowing = (text: string): number => nodes.filter((node) => node.get(digestOf(text))).length;
  return { nodes, server, connect, knowing };
}

const digestOf = (text: string): string => sha1(Buffer.from(text));
const large = (n: number): string => `return ${n} --${'x'.repeat(900_000)}`;
type Send = (...words: readonly string[]) => void;

const ways: Readonly<Record<string, (send: Send, text: string) => void>> = {
  'SCRIPT LOAD': (send, text) => send('SCRIPT', 'LOAD', text),
  EVAL_RO: (send, text) => send('EVAL_RO', text, '0'),
};
for (const [way, store] of Object.entries(ways))
  test(`with ${way}, a read-only token evicts only its own scripts, on every node`, () => {
    const { connect, knowing } = cluster();
    store(connect('write', 'w'), 'return 1');
    store(connect('read', 'other'), 'return 2');
    for (let n = 0; n < 12; n++) store(connect('read', 'r'), large(n));
    assert.deepEqual(['return 1', 'return 2', large(0), large(11)].map(knowing), [2, 2, 0, 2]);
  });

test('a script that a reader has stored stays for a writer that relies on it', () => {
  const { connect, knowing } = cluster();
  const [reader, writer] = [connect('read', 'r'), connect('write', 'w')];
  const texts = ['return 1', 'return 2', 'return 3', 'return 4'] as const;
  for (const text of texts) reader('SCRIPT', 'LOAD', text);
  writer('SCRIPT', 'LOAD', texts[0]);
  writer('SCRIPT', 'EXISTS', digestOf(texts[1]));
  writer('EVALSHA_RO', digestOf(texts[2]), '0');
  for (let n = 0; n < 12; n++) reader('EVAL_RO', large(n), '0');
  assert.deepEqual(texts.map(knowing), [2, 2, 2, 0]);
});

test('a script in use outlives later ones, and short scripts cannot fill the memory', () => {
  const { nodes, connect } = cluster();
  const reader = connect('read', 'r');
  reader('EVAL_RO', 'return 0', '0');
  for (let n = 1; n < 20_000; n++) {
    reader('EVAL_RO', `return ${n}`, '0');
    if (n % 1_000 === 0) reader('EVALSHA_RO', digestOf('return 0'), '0');
  }
  assert.ok(nodes[0].get(digestOf('return 0')));
  assert.equal(nodes[0].get(digestOf('return 1')), undefined);
});
