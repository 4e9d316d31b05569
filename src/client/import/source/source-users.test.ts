import assert from 'node:assert/strict';
import { test } from 'node:test';
import { describeRestrictedUsers } from './source-users.ts';

function warningFor(version: string, rules: string): Promise<string | undefined> {
  const send = async () => [[Buffer.from(`user app on nopass ${rules}`)]];
  return describeRestrictedUsers({ primaries: [{}], info: new Map([['redis_version', version]]), send } as never);
}

test('a user without channel rules is unrestricted only in Redis 6.0, which has no such rules', async () => {
  assert.equal(await warningFor('6.0.16', '~* +@all'), undefined);
  assert.match(String(await warningFor('6.0.16', '~app:* +@all')), /restricted.*app/);
  assert.match(String(await warningFor('6.2.0', '~* +@all')), /restricted.*app/);
  assert.equal(await warningFor('6.2.0', '~* &* +@all'), undefined);
});
