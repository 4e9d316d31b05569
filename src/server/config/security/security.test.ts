import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { silentLogger } from '#base';
import { HandClock, temporaryDirectory } from '#testing';
import { resolveOptions } from '../settings/options.ts';
import { Security } from './security.ts';

test('a token that is revoked while the node starts becomes invalid, and an unchanged file is not reloaded', (t) => {
  const authTokenFile = join(temporaryDirectory('dcache-security-'), 'tokens');
  for (const isRevoked of [false, true]) {
    writeFileSync(authTokenFile, 'the-previous-token-1\n');
    const clock = new HandClock();
    const security = new Security(resolveOptions({ http: true, authTokenFile }), clock, silentLogger);
    const onReload = t.mock.fn();
    security.onReload = onReload;
    if (isRevoked) writeFileSync(authTokenFile, 'the-current-token-22\n');
    security.start();
    clock.pass(10_000);
    security.stop();
    const check = (): unknown => security.tokens!.check('Bearer the-previous-token-1', 'read');
    if (isRevoked) assert.throws(check, { code: 'unauthenticated' });
    else check();
    assert.equal(onReload.mock.callCount(), isRevoked ? 1 : 0);
  }
});
