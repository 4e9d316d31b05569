import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RespError } from '#protocol';
import { type RelayMessage, RelayTopic } from '#protocol/commands';
import type { RespClient, SessionCommand } from '../command/command.ts';
import { commands } from '../connection/table.ts';
import { Scripts } from '../shared/scripts.ts';

/** Runs SCRIPT LOAD. Returns its reply and the messages to other nodes. */
function load(source: string): { reply: unknown; sent: readonly RelayMessage[] } {
  const sent: RelayMessage[] = [];
  const server = {
    scripts: new Scripts({ monotonicMs: () => 0 }),
    relay: { send: (message: RelayMessage) => void sent.push(message), queryAll: async () => [] },
  };
  const script = commands.get('script') as SessionCommand;
  try {
    const args = ['SCRIPT', 'LOAD', source].map((one) => Buffer.from(one));
    return { reply: script.run(args, { server } as unknown as RespClient), sent };
  } catch (error) {
    assert.ok(error instanceof RespError);
    return { reply: error.message, sent };
  }
}

test('a script with an invalid first line gets the error of Redis 7.0.15, and is not sent to other nodes', () => {
  for (const [line, error] of [
    ['#!lua flags=unknown', 'ERR Unexpected flag in script shebang: unknown'],
    ['#!lua flags=no-writes,', 'ERR Unexpected flag in script shebang: '],
    ['#!nolua', 'ERR Unexpected engine in script shebang: #!nolua'],
    ['#! lua', 'ERR Unexpected engine in script shebang: #!'],
    ['#!lua name=x', 'ERR Unknown lua shebang option: name=x'],
  ] as const)
    assert.deepEqual(load(`${line}\nreturn 1`), { reply: error, sent: [] });
  assert.deepEqual(load('#!lua'), { reply: 'ERR Invalid script shebang', sent: [] });
});

test('a script with a valid first line is sent to the other nodes', async () => {
  for (const line of [
    '#!lua',
    '#!lua flags=',
    '#!lua flags=allow-key-locking',
    '#!lua  flags=no-writes,allow-oom flags=no-cluster\r',
  ]) {
    const { reply, sent } = load(`${line}\nreturn 1`);
    assert.match(String(await reply), /^[0-9a-f]{40}$/);
    assert.deepEqual(
      sent.map(({ topic }) => topic),
      [RelayTopic.script],
    );
  }
});
