import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { temporaryDirectory } from '#testing';
import { Tokens } from './tokens.ts';

const folder = temporaryDirectory('dcache-tokens-');
const file = join(folder, 'tokens');

const full = 'full-access-token-1';
const reader = 'limited-token-2222';

function tokens(text: string | Uint8Array): Tokens {
  writeFileSync(file, text);
  return new Tokens(file);
}

test('a token allows reading and writing, and a read token only reading', () => {
  const known = tokens(`# staff\n${full}\n\nread ${reader}\n`);
  known.check(`Bearer ${full}`, 'write');
  known.check(`bearer ${full}`, 'read');
  known.check(`Bearer ${reader}`, 'read');
  assert.throws(() => known.check(`Bearer ${reader}`, 'write'), { code: 'forbidden', message: /may only read/ });
});

test('a missing, wrong or incomplete token is refused, and so is another scheme', () => {
  const known = tokens(`${full}\n`);
  for (const shown of [
    undefined,
    '',
    full,
    `Basic ${full}`,
    'Bearer ',
    `Bearer ${full}x`,
    `Bearer ${full.slice(0, -1)}`,
  ])
    assert.throws(() => known.check(shown, 'read'), { code: 'unauthenticated' }, String(shown));
});

test('a missing, empty or invalid file is refused with the line and what is allowed', () => {
  assert.throws(() => new Tokens(join(folder, 'nothing')), /--auth-token-file .*nothing cannot be read/);
  assert.throws(() => tokens('# nobody\n'), /contains no token/);
  assert.throws(
    () => tokens(`${full}\nshort\n`),
    /line 2 is not a valid token; each line must be TOKEN, read TOKEN, or name=.* TOKEN, where TOKEN has at least 16 characters/,
  );
  assert.throws(() => tokens(`write ${full}\n`), /line 1 is not a valid token/);
});

test('a replaced file takes effect with reload, and an invalid one changes nothing', () => {
  const known = tokens(`${full}\n`);
  writeFileSync(file, `${reader}\n`);
  known.reload();
  known.check(`Bearer ${reader}`, 'write');
  assert.throws(() => known.check(`Bearer ${full}`, 'read'), { code: 'unauthenticated' });
  writeFileSync(file, 'short\n');
  assert.match(known.reload()!.message, /line 1 is not a valid token/);
  known.check(`Bearer ${reader}`, 'write');
});

test('a mistake in the file delays no revocation, and adds no token', () => {
  const added = 'a-token-that-is-new-0123';
  const accessOf = (known: Tokens, token: string): string | undefined =>
    (['write', 'read'] as const).find((access) => {
      try {
        known.check(`Bearer ${token}`, access);
        return true;
      } catch {
        return false;
      }
    });
  for (const [text, expected] of [
    [`${full}\n${added}\nshort\n`, ['write', undefined]],
    [`${full} # a comment\n`, ['write', undefined]],
    [`read ${full}\nread:${reader}\n`, ['read', 'read']],
    [`${full}\n${reader}\nread ${reader}\n`, ['write', 'read']],
    [`# ${full}\n`, [undefined, undefined]],
    ['', ['write', 'read']],
  ] as const) {
    const known = tokens(`${full}\nread ${reader}\n`);
    let isClosed = false;
    known.hold(`Bearer ${reader}`, 'read', () => {
      isClosed = true;
    });
    writeFileSync(file, text);
    assert.ok(known.reload(), text);
    assert.deepEqual(
      [full, reader, added].map((token) => accessOf(known, token)),
      [...expected, undefined],
      text,
    );
    assert.equal(isClosed, expected[1] === undefined, text);
  }
});

test('a file gives the same tokens with any encoding and line ends of editors', () => {
  const text = `# für alle\n${full}\n\nread ${reader}\n`;
  const utf16 = Buffer.from(`\uFEFF${text.replaceAll('\n', '\r\n')}`, 'utf16le');
  for (const [how, saved] of [
    ['with a byte-order mark', `\uFEFF${text}`],
    ['joined from files with a mark each', `\uFEFF${text.replace('read', '\uFEFFread')}`],
    ['with CRLF', text.replaceAll('\n', '\r\n')],
    ['with CR', text.replaceAll('\n', '\r')],
    ['with spaces around the tokens', text.replaceAll('\n', ' \t\n  ')],
    ['without a last line end', text.trimEnd()],
    ['with a tab after read', text.replace('read ', 'read\t')],
    ['in Latin-1', Buffer.from(text, 'latin1')],
    ['in UTF-16, little end first', utf16],
    ['in UTF-16, big end first', Buffer.from(utf16).swap16()],
  ] as const) {
    const known = tokens(saved);
    known.check(`Bearer ${full}`, 'write');
    known.check(`Bearer ${reader}`, 'read');
    assert.throws(() => known.check(`Bearer ${reader}`, 'write'), { code: 'forbidden' }, how);
  }
});

test('a token that clients cannot send is refused, with its line and character but not the token itself', () => {
  for (const [line, character] of [
    ['pässword-of-the-team', 'U\\+00E4'],
    ['read “quoted-token-123456”', 'U\\+201C'],
    ['zero\u200Bwidth-space-12345', 'U\\+200B'],
    ['control\u0007character-1234', 'U\\+0007'],
    ['emoji-token-123456-🔑', 'U\\+1F511'],
  ] as const)
    assert.throws(
      () => tokens(`${full}\n${line}\n`),
      ({ message }: Error) => {
        assert.match(message, new RegExp(`line 2 contains the character ${character}, which clients cannot send`));
        assert.ok(!message.includes(line.slice(-8)), message);
        return true;
      },
      line,
    );
  assert.throws(
    () => tokens(Buffer.from(`${full}\n`, 'utf16le')),
    /NUL bytes, .* UTF-16 without a byte order mark; save it as UTF-8/,
  );
});

test('a revoked or restricted token ends everything that was opened with it, and nothing else', () => {
  const known = tokens(`${full}\n${full}2\nread ${reader}\n`);
  const ended: string[] = [];
  const hold = (token: string, access: 'read' | 'write'): (() => void) =>
    known.hold(`Bearer ${token}`, access, () => void ended.push(`${token} ${access}`));
  hold(full, 'write');
  hold(full, 'read');
  hold(`${full}2`, 'write');
  hold(reader, 'read');
  hold(`${full}2`, 'read')();
  known.reload();
  assert.deepEqual(ended, []);
  writeFileSync(file, `read ${full}\n${reader}\n`);
  known.reload();
  assert.deepEqual(ended, [`${full} write`, `${full}2 write`]);
  known.reload();
  assert.equal(ended.length, 2, 'each ends once');
});

test('nodes have a common key if their files differ in one token, and none through a read token', () => {
  const keysOf = (text: string): string[] => tokens(text).peerKeys.map((key) => Buffer.from(key).toString('hex'));
  const many = Array.from({ length: 30 }, (_, at) => `${full}-${at}`);
  const all = keysOf(many.join('\n'));
  assert.equal(all.length, 8);
  for (let at = 0; at < many.length; at++) {
    const without = new Set(keysOf(many.toSpliced(at, 1, 'a-new-token-123456789').join('\n')));
    assert.ok(all.some((key) => without.has(key)));
  }
  assert.deepEqual(keysOf(`read ${full}\n`), []);
});

test('a line that is probably a mistake is refused, with file, line and cure but without the token', () => {
  const lines = [
    ...[
      'read:X',
      'read=X',
      'READ:X',
      'read,X',
      'read-X',
      'read_X',
      'read.X',
      'read/X',
      'readonly:X',
      'read-only=X',
      'ro:X',
    ],
    ...['[read]X', 'write:X', 'X:read', 'X,ro', 'X#read', 'X(read-only)', 'READ X', 'read-only X', 'ro X', 'X read'],
    ...['read: X', '"X"', "read 'X'", '["X"]', 'X # staff', 'read X # staff', 'DCACHE_TOKEN=X', ';X'],
    ...['<X>', '{{X}}', '================', `read ${full}`],
  ];
  for (const line of lines)
    assert.throws(
      () => tokens(`${full}\n${line.replace('X', 'aaaabbbbccccddd1')}\n`),
      ({ message }: Error) => message.includes(`${file} line 2 `) && /; /.test(message) && !/aaaa|full-/.test(message),
      line,
    );
});

test('tokens that only resemble a mistake are accepted', () => {
  const words = ['ready-for-production-1', 'read-write-token-1', 'ro+8q1rX0nT5yQ2wE', '//8q1rX0nT5yQ2wread=='];
  for (const word of words) tokens(word).check(`Bearer ${word}`, 'write');
  tokens('read read-only-token-22').check('Bearer read-only-token-22', 'read');
});
