// biome-ignore-all lint/suspicious/noTemplateCurlyInString: unexpanded placeholders are the subject.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { EmbeddedOptions } from './options.ts';
import { resolveOptions as resolve } from './resolved-options.ts';

const resolveOptions = (options: EmbeddedOptions) => resolve(options, /* hasSiblings */ false);

test('a backup key in the environment is never ignored silently', (t) => {
  const backup = 'file:///backup';
  const backupKey = Buffer.alloc(32, 1).toString('base64');
  t.after(() => delete process.env['DCACHE_BACKUP_KEY']);
  process.env['DCACHE_BACKUP_KEY'] = backupKey;
  assert.throws(() => resolveOptions({ backup }), /does not read DCACHE_BACKUP_KEY.* pass backupKey/);
  for (const options of [{}, { backup, backupKey }, { backup, backupKey: 'none' }]) resolveOptions(options);
  process.env['DCACHE_BACKUP_KEY'] = 'none';
  resolveOptions({ backup });
});

test('a placeholder is not a secret, but a random secret may contain any symbol', () => {
  for (const secret of ['${DCACHE_SECRET}', '$(REDIS_PASSWORD)', '<your-secret-here>', '{{.Values.secret}}'])
    for (const value of [secret, ['9f86d081884c7d659a2feaa0', secret]])
      assert.throws(() => resolveOptions({ secret: value }), /secret is a placeholder/);
  for (const secret of ['9f86d081884c7d659a2feaa0', '"k3$Zp<8{q}%vN1x>2\'', '$9f86d081884c7d65!'])
    resolveOptions({ secret });
});
