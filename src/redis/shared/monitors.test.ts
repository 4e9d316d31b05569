import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeRespReply, type RespReply } from '#protocol/commands';
import { Monitors } from './monitors.ts';

/** What a monitor sees of a command, without its time and origin. */
function shown(...words: readonly string[]): string {
  let line = '';
  const push = (reply: RespReply): boolean => {
    line = Buffer.from(encodeRespReply(reply, 2)).toString('latin1');
    return true;
  };
  const client = { address: 'a:1', database: 0, push, server: { clock: { wallMs: () => 1_000 } } };
  const monitors = new Monitors();
  monitors.add(client);
  monitors.report(
    { name: words[0]!.toLowerCase() },
    words.map((one) => Buffer.from(one, 'latin1')),
    client,
  );
  assert.ok(line.startsWith('+1.000000 [0 a:1] ') && line.endsWith('\r\n'), line.slice(0, 80));
  return line.slice(18, -2);
}

test('a monitor sees every byte of a value, escaped as in Redis', () => {
  assert.equal(shown('SET', '', 'a "\\\n\r\t\x07\b\0\x7f\xff'), String.raw`"SET" "" "a \"\\\n\r\t\a\b\x00\x7f\xff"`);
  assert.ok(shown('ECHO', '\xffa'.repeat(100_000)) === `"ECHO" "${'\\xffa'.repeat(100_000)}"`);
});

test('a monitor sees no token, wherever it stands', () => {
  assert.equal(
    shown('HELLO', '3', 'AUTH', 'u', 'TOKEN', 'SETNAME', 'n'),
    '"HELLO" "3" "AUTH" "(redacted)" "(redacted)" "SETNAME" "n"',
  );
  for (const line of [
    ...[
      'AUTH TOKEN',
      'auth u TOKEN',
      'HELLO 2 SETNAME auth AUTH u TOKEN',
      'HELLO 2 AUTH u x AUTH u TOKEN',
      'HELLO 2 AUTH auth TOKEN',
    ],
    ...['HELLO AUTH u TOKEN', 'HELLO 2 AUTH TOKEN', 'HELLO 2 TOKEN', 'HELLO 2 SETNAME AUTH u TOKEN', 'HELLO TOKEN'],
  ])
    assert.doesNotMatch(shown(...line.split(' ')), /TOKEN/, line);
});
