import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeRespReply } from '#protocol';
import { commands, definitions } from '../connection/table.ts';
import { argumentsOf, arityOf, keyRangeOf, keysAtOf, parseSyntax } from './command-syntax.ts';

test('the syntax of a command has the form of Redis, so that redis-cli can show hints', () => {
  const text = encodeRespReply(argumentsOf(commands.get('copy')!.syntax), 3)
    .toString()
    .replace(/\$\d+/g, '')
    .split('\r\n')
    .filter(Boolean)
    .join(' ');
  assert.equal(
    text,
    [
      '*4 %4 name source type key display_text source key_spec_index :0',
      '%4 name destination type key display_text destination key_spec_index :0',
      '%5 name destination-db type integer display_text destination-db token DB flags *1 +optional',
      '%4 name replace type pure-token token REPLACE flags *1 +optional',
    ].join(' '),
  );
});

test('a command has one definition', () => {
  const names = definitions.map(({ name }) => name);
  assert.deepEqual(
    names.filter((name, at) => names.indexOf(name) !== at),
    [],
  );
});

test('the number of arguments and the positions of keys follow from the syntax', () => {
  for (const [syntax, arity, keys] of [
    ['', 1, undefined],
    ['key', 2, [1, 1, 1]],
    ['key newkey', 3, [1, 2, 1]],
    ['key value [NX | XX] [GET]', -3, [1, 1, 1]],
    ['(key value) ...', -3, [1, -1, 2]],
    ['operation destkey key ...', -4, [2, -1, 1]],
    ['destkey [sourcekey ...]', -2, [1, -1, 1]],
    ['key ... timeout', -3, [1, -2, 1]],
    ['source destination (LEFT | RIGHT) (LEFT | RIGHT)', 5, [1, 2, 1]],
    ['key (MAXLEN | MINID) [= | ~] threshold', -4, [1, 1, 1]],
    ['[COUNT count] STREAMS (key ... id ...)', -4, undefined],
    ['numkeys key ... [LIMIT limit]', -3, undefined],
    ['destination numkeys key ...', -4, [1, 1, 1]],
  ] as const) {
    const parts = parseSyntax(syntax);
    assert.equal(arityOf(parts), arity, syntax);
    assert.deepEqual(keyRangeOf(parts), keys, syntax);
  }
});

test('a command with a number of keys has that many keys', () => {
  const places = (syntax: string, line: string): readonly number[] | undefined =>
    keysAtOf(parseSyntax(syntax))?.(line.split(' ').map((one) => Buffer.from(one)));
  assert.deepEqual(places('destination numkeys key ...', 'ZUNIONSTORE d 2 a b WEIGHTS 1 2'), [1, 3, 4]);
  assert.deepEqual(places('numkeys key ... [LIMIT limit]', 'SINTERCARD 2 a b'), [2, 3]);
  for (const wrong of ['0 a', '-1 a', 'x a', '2 a'])
    assert.equal(places('numkeys key ...', `SINTERCARD ${wrong}`), undefined);
  assert.equal(places('key', 'GET a'), undefined);
});
