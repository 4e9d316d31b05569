import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ok, RespError, RespMap, type RespReply } from '#protocol/commands';
import type { RespClient, SessionCommand } from '../command/command.ts';
import { commands } from '../connection/table.ts';

/** Runs a command for a client whose token has this right. */
function acl(access: 'read' | 'admin', line: string): RespReply {
  const args = `ACL ${line}`.split(' ').map((one) => Buffer.from(one));
  const client = { access, server: { authorize: () => {} } } as unknown as RespClient;
  return (commands.get('acl') as SessionCommand).run(args, client) as RespReply;
}

test('ACL tells a client with a read-only token what it may not do', () => {
  assert.deepEqual(acl('admin', 'LIST'), ['user default on ~* &* +@all']);
  const rules = String((acl('read', 'LIST') as readonly RespReply[])[0]).split(' ');
  for (const one of ['-set', '-eval', '-client|kill', '-function|load', '-config|set'])
    assert.ok(rules.includes(one), one);
  for (const one of ['-get', '-auth', '-client|list', '-function|list']) assert.ok(!rules.includes(one), one);
  const user = acl('read', 'GETUSER default');
  assert.ok(user instanceof RespMap);
  assert.equal(acl('read', 'DRYRUN default GET a'), ok);
  assert.match(
    String(acl('read', 'DRYRUN default CLIENT KILL a')),
    /no permissions to run the 'client\|kill' command$/,
  );
});

test('ACL GENPASS returns another password each time, with a digit for each four bits', () => {
  const [one, other] = [acl('read', 'GENPASS'), acl('read', 'GENPASS')].map(String);
  assert.match(one!, /^[0-9a-f]{64}$/);
  assert.notEqual(one, other);
  assert.match(String(acl('read', 'GENPASS 5')), /^[0-9a-f]{2}$/);
});

test('ACL refuses to change users, and names the file of the tokens', () => {
  for (const line of ['SETUSER x on', 'DELUSER x', 'SAVE', 'LOAD'])
    assert.throws(
      () => acl('admin', line),
      (error) => error instanceof RespError && /--auth-token-file/.test(error.message),
    );
});
