import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { temporaryDirectory } from '#testing';
import { EncryptedHandles } from './session-handles.ts';
import { readTokenFile } from './token-file.ts';
import { Tokens } from './tokens.ts';

const [admin, shop, other] = ['admin-token-0123456789', 'shop-token-0123456789', 'other-token-0123456789'];

function fileWith(...lines: readonly string[]): string {
  const file = join(temporaryDirectory('dcache-token-file-'), 'tokens');
  writeFileSync(file, lines.join('\n'));
  return file;
}

test('a line has a name, a role and a prefix in any order, and a plain line is named after its number', () => {
  const file = fileWith('# teams', admin, `role=write\tprefix=shop:a=b name=shop ${shop}`, `read ${other}`);
  const { lines, error } = readTokenFile(file);
  assert.equal(error, undefined);
  assert.deepEqual(
    lines.map(({ token, name, role, prefix }) => [token, name, role, prefix]),
    [
      [admin, 'line-2', 'admin', undefined],
      [shop, 'shop', 'write', 'shop:a=b'],
      [other, 'line-4', 'read', undefined],
    ],
  );
});

test('an invalid line grants nothing, and its error names the line and the cause, but no token', () => {
  for (const [line, cause] of [
    [`name=shop ${shop}`, /needs role=/],
    [`role=write ${shop}`, /needs name=/],
    [`name=shop role=writer ${shop}`, /needs role=/],
    [`name=shop role=write prefx=a ${shop}`, /unknown attribute in word 3/],
    [`name=shop role=write prefix=a prefix=b ${shop}`, /sets prefix= twice/],
    [`name=shop role=write prefix= ${shop}`, /empty prefix/],
    [`name=shop role=write prefix=shop:* ${shop}`, /wildcard/],
    [`name=shop role=admin prefix=a ${shop}`, /limits an administrator/],
    [`name=shop role=admin db=3 ${shop}`, /db= together with role=admin/],
    [`name=shop role=write prefix=a db=3 ${shop}`, /db= together with/],
    ...['0', '16', '3,3', '', '3-4', '3,'].map(
      (list) => [`name=shop role=write db=${list} ${shop}`, /from 1 to 15/] as const,
    ),
    [`${shop} name=shop role=write`, /does not end with a token/],
    ['name=shop,role=write,prefix=shop:', /does not end with a token/],
    [`name=${shop} role=write ${shop}`, /its token as the name/],
    [`name=shop role=write ${admin}`, /repeats the token from line 1/],
  ] as const) {
    const { lines, error } = readTokenFile(fileWith(admin, line));
    assert.equal(lines.length, 1, line);
    assert.match(error!.message, / line 2 /);
    assert.match(error!.message, cause);
    assert.doesNotMatch(error!.message, /0123456789/);
  }
});

test('two tokens share a name only if they allow the same', () => {
  const first = `name=shop role=write prefix=a ${shop}`;
  assert.equal(readTokenFile(fileWith(admin, first, `name=shop role=write prefix=a ${other}`)).error, undefined);
  assert.match(readTokenFile(fileWith(admin, first, `name=shop role=write ${other}`)).error!.message, /line 3 repeats/);
});

test('two tokens have the same databases in the same order, or none in common', () => {
  const errorWith = (list: string) =>
    readTokenFile(fileWith(admin, `name=shop role=write db=3,4 ${shop}`, `name=b role=read db=${list} ${other}`)).error;
  for (const list of ['3,4', '15,1']) assert.equal(errorWith(list), undefined);
  for (const list of ['4,3', '3', '4,5'])
    assert.match(errorWith(list)!.message, /line 3 shares a database with line 2/);
});

test('an invalid file revokes a token whose line gains or changes db=', () => {
  for (const before of ['', 'db=3']) {
    const file = fileWith(admin, `name=shop role=write ${before} ${shop}`);
    const tokens = new Tokens(file);
    writeFileSync(file, `${admin}\nname=shop role=write db=4 ${shop}\nbroken`);
    assert.ok(tokens.reload() instanceof TypeError);
    assert.throws(() => tokens.check(`Bearer ${shop}`, 'read', true, true), { code: 'unauthenticated' });
  }
});

test("only an administrator's token authenticates a peer", () => {
  const tokens = new Tokens(fileWith(admin, `name=shop role=write ${shop}`, `read ${other}`));
  assert.deepEqual(tokens.peerKeys, new Tokens([admin]).peerKeys);
});

test('a watch ends when its token loses its role or changes its prefix', () => {
  for (const attributes of ['role=write prefix=b', 'role=write', 'role=read prefix=a']) {
    const file = fileWith(admin, `name=shop role=write prefix=a ${shop}`);
    const tokens = new Tokens(file);
    let isRevoked = false;
    tokens.hold(`Bearer ${shop}`, 'write', () => {
      isRevoked = true;
    });
    tokens.reload();
    assert.equal(isRevoked, false);
    writeFileSync(file, `${admin}\nname=shop ${attributes} ${shop}`);
    tokens.reload();
    assert.ok(isRevoked, attributes);
  }
});

test('a session handle gives its ID only to the same prefix', () => {
  const handles = new EncryptedHandles(admin, 'a');
  for (const id of [1, 2, 2 ** 26, 2 ** 40 + 5, Number.MAX_SAFE_INTEGER]) {
    const handle = handles.handleOf(id);
    assert.ok(Number.isSafeInteger(handle) && handle > 0 && handle !== id);
    assert.equal(new EncryptedHandles(admin, 'a').idOf(handle), id);
    assert.notEqual(new EncryptedHandles(admin, 'b').idOf(handle), id);
    assert.notEqual(new EncryptedHandles(other, 'a').idOf(handle), id);
  }
});

test("session handles depend on the first administrator's token, and not on a team's", () => {
  const handleWith = (team: string, administrator: string): number =>
    new Tokens(fileWith(`name=shop role=write prefix=shop: ${team}`, administrator))
      .check(`Bearer ${team}`, 'write', /* checksScope */ true)
      .scope!.sessions.handleOf(1);
  assert.equal(handleWith(shop, admin), handleWith(other, admin));
  assert.notEqual(handleWith(shop, admin), handleWith(shop, other));
});

test('a line with only a token must look generated, and any other token needs a name and a role', () => {
  const errorOf = (line: string): string | undefined => readTokenFile(fileWith(admin, line)).error?.message;
  for (const word of [
    '[read-only-tokens]',
    'payments-service:',
    '//billing-service',
    'PAYMENTS_SERVICE_TOKENS',
    'op://vault/dcache/token1',
    '4tGh7kLm2nBv9cXz;role=read',
    'a1=aaaaaaaaaaaaaaaa',
  ]) {
    assert.match(errorOf(word)!, /line 2 does not look like a generated token.* name=NAME role=admin/, word);
    assert.equal(errorOf(`name=own role=admin ${word}`), undefined, word);
  }
  for (const word of ['0123456789abcdef', 'abcdefghIJKLMNOP', 'a+b/c-d_e.f~g0hijk=='])
    assert.equal(errorOf(word), undefined);
  assert.match(errorOf('readonly-0123456789')!, /looks read-only/);
  for (const word of ['%DCACHE_ADMIN_TOKEN%', '$DCACHE_TOKEN_2027', '<the-administrator>'])
    assert.match(errorOf(`name=own role=admin ${word}`)!, /is a placeholder/, word);
});

test('an invalid file leaves a token with the lower role and the narrower prefix of its old and new lines', () => {
  const named = (attributes: string): string => `name=shop ${attributes} ${shop}`;
  for (const [before, after, expected] of [
    [named('role=read prefix=a'), `name=shop role=read prefix=a\n  ${shop}`, 'read a'],
    [named('role=write prefix=a'), `name=shop role=write prefix=a \\\n  ${shop}`, 'write a'],
    [`read ${shop}`, `read\n${shop}`, 'read'],
    [named('role=read'), named('role=write'), 'read'],
    [named('role=write'), named('role=read'), 'read'],
    [named('role=write prefix=ab'), named('role=write prefix=a'), 'write ab'],
    [named('role=read prefix=a'), named('role=write prefix=ab'), 'read ab'],
    [shop, named('role=write prefix=a'), 'write a'],
    [shop, `read ${shop}\n${shop}`, 'read'],
    [named('role=write prefix=a'), named('role=write prefix=b'), undefined],
    [named('role=write'), named('role=writer'), 'write'],
    [named('role=write'), `# ${shop}`, undefined],
  ] as const) {
    const file = fileWith(admin, before);
    const tokens = new Tokens(file);
    writeFileSync(file, [admin, after, other, 'name=unfinished'].join('\n'));
    assert.ok(tokens.reload());
    const rights = tokens.grants.map(({ role, scope }) => `${role} ${scope?.prefix ?? ''}`.trim());
    assert.deepEqual(rights, expected ? ['admin', expected] : ['admin'], `${before} to ${after}`);
  }
});
