import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { temporaryDirectory } from '#testing';

const { licensesOf } = (await import(new URL('../../scripts/build/bundle-licenses.mjs', import.meta.url).href)) as {
  licensesOf(files: readonly string[]): string[];
};
const root = temporaryDirectory('dcache-licenses-');

/** The text for a bundled package with these files. */
function textOf(license: string | undefined, files: Record<string, string>): string {
  const folder = join(mkdtempSync(join(root, 'app-')), 'node_modules/@some/package');
  mkdirSync(folder, { recursive: true });
  const manifest = JSON.stringify({ name: '@some/package', version: '1.0.0', license });
  for (const [name, text] of Object.entries({ 'package.json': manifest, 'index.js': '', ...files }))
    writeFileSync(join(folder, name), text);
  return licensesOf([join(folder, 'index.js'), 'src/base/index.ts']).join('');
}

const mit = 'Permission is hereby granted,\nfree of charge';

test('the text of a package has its licence, its file of notices, and the notices in its bundled code', () => {
  const files = { LICENSE: `Copyright Ann\n${mit}`, NOTICE: 'Thanks to Bo', 'index.js': '/*!\n * Copyright Cy\n */' };
  assert.equal(textOf('MIT', files), `@some/package 1.0.0 (MIT)\n\nCopyright Cy\n\n${files.LICENSE}\n\nThanks to Bo\n`);
});

test('a package without a licence file gets its texts from its code', () => {
  const code = `// Copyright Ann\n// Under the Apache License\n\n// Copyright Bo\n// ${mit.replace('\n', '\n// ')}\n`;
  const text = textOf('(Apache-2.0 AND MIT)', { 'index.js': code });
  assert.match(text, /Copyright Ann\n\nCopyright Bo\nPermission is.*END OF TERMS AND CONDITIONS/s);
});

test('a package without its text, its notice or an accepted licence is not bundled', () => {
  assert.throws(() => textOf('MIT', {}), /@some\/package 1\.0\.0 .* lacks the text of its licence MIT/);
  assert.throws(() => textOf('Apache-2.0', {}), /lacks the text/);
  assert.throws(() => textOf('MIT', { LICENSE: 'Copyright Ann. See the web.' }), /lacks the text/);
  assert.throws(() => textOf('MIT AND ISC', { LICENSE: `Copyright Ann\n${mit}` }), /its licence ISC/);
  assert.throws(() => textOf('MIT', { LICENSE: mit }), /lacks a copyright notice/);
  for (const license of ['GPL-3.0', undefined]) assert.throws(() => textOf(license, {}), /not among the accepted/);
});
