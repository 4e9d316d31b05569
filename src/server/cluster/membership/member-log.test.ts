import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MemberLog } from './member-log.ts';

test('one line names a member that has failed, and one its return, but none a member that leaves', () => {
  const said: string[] = [];
  const record = (_: object, message: string): void => void said.push(message);
  const log = new MemberLog({ info: record, warn: record });
  // Undefined stands for a restarted node that has not joined the cluster yet.
  for (const status of ['alive', 'failed', 'failed', undefined, 'alive', 'alive', 'left', 'alive'])
    log.observe(status ? [{ name: 'n2', status }] : [], ['n2']);
  assert.deepEqual(said, ['n2 has failed: it has stopped, or no member can reach it', 'n2 is back']);
});
