import assert from 'node:assert/strict';
import { test } from 'node:test';
import { UnknownCommands } from './unknown-commands.ts';

test('each unknown command is counted, and each name is logged once', () => {
  const [codes, lines]: [string[], unknown[]] = [[], []];
  const unknown = new UnknownCommands(
    { failed: (protocol, code) => codes.push(`${protocol} ${code}`) },
    { warn: (about) => lines.push(about) },
  );
  unknown.add('xadd');
  unknown.add('XADD');
  unknown.add('nosuch');
  assert.deepEqual(codes, Array(3).fill('resp unknown-command'));
  assert.deepEqual(lines, [{ command: 'XADD' }, { command: 'NOSUCH' }]);
  for (let i = 0; i < 1_000; i++) unknown.add(`name-${i}`);
  assert.ok(lines.length <= 128);
});
