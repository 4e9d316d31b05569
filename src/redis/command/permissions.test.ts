import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Role } from '#protocol/commands';
import { admitCommand } from '../connection/admission.ts';
import { commands } from '../connection/table.ts';
import { Monitors } from '../shared/monitors.ts';
import type { RespClient } from './command.ts';
import { define } from './define.ts';
import { requiredPermission } from './permissions.ts';

/** The error for a client with this access that runs the command. Undefined if it may. */
function refusal(line: string, access: Role | undefined, hasEngine = true): string | undefined {
  const args = line.split(' ').map((one) => Buffer.from(one));
  // An engine can have subcommands that are unknown here.
  const server = {
    engine: hasEngine ? { handles: () => true } : undefined,
    metrics: { logAction: () => {} },
    publisher: {},
    monitors: new Monitors(),
    serving: { check: () => {} },
  };
  const client = {
    access,
    role: 'mixed',
    writer: { version: 2 },
    isSubscribed: false,
    server,
  } as unknown as RespClient;
  try {
    admitCommand(commands.get(line.split(' ')[0]!.toLowerCase()), args, client);
    return undefined;
  } catch (error) {
    return (error as Error).message;
  }
}

test('a read-only token cannot change values, other clients, or the state of nodes', () => {
  for (const [line, name] of [
    ...['SET k v', 'DEL k', 'GETDEL k', 'GETEX k', 'EXPIRE k 1', 'FLUSHALL', 'PUBLISH c m', 'SPUBLISH c m'].map(
      (one) => [one, one.split(' ')[0]!.toLowerCase()] as const,
    ),
    ...['EVAL s 0', 'EVALSHA s 0'].map((one) => [one, one.split(' ')[0]!.toLowerCase()] as const),
    ['CLIENT KILL TYPE normal', 'client|kill'],
    ['client kill 127.0.0.1:1', 'client|kill'],
    ['CLIENT PAUSE 1000', 'client|pause'],
    ['CLIENT UNPAUSE', 'client|unpause'],
    ['SETBIT k 1 1', 'setbit'],
    ['BITFIELD k SET u8 0 1', 'bitfield'],
    ['MOVE k 1', 'move'],
    ['SWAPDB 0 1', 'swapdb'],
    ['CONFIG SET maxmemory 0', 'config|set'],
    ['CONFIG RESETSTAT', 'config|resetstat'],
    ['SCRIPT FLUSH', 'script|flush'],
    ['FUNCTION FLUSH', 'function|flush'],
    ['FUNCTION DELETE f', 'function|delete'],
    ['FUNCTION RESTORE x', 'function|restore'],
    ['FUNCTION of-a-later-version', 'function|of-a-later-version'],
    ['MEMORY PURGE', 'memory|purge'],
    ['SLOWLOG RESET', 'slowlog|reset'],
  ] as const) {
    assert.equal(refusal(line, 'read'), `NOPERM this user has no permissions to run the '${name}' command`);
    assert.equal(refusal(line, 'admin'), undefined, line);
  }
});

test('a read-only token can run all commands that only read or change its own connection', () => {
  for (const line of [
    ...['GET k', 'MGET a b', 'SCAN 0', 'TTL k', 'SCRIPT EXISTS s', 'FUNCTION LIST'],
    ...['SUBSCRIBE c', 'PUBSUB CHANNELS', 'CLIENT ID', 'CLIENT TRACKING ON', 'CLIENT SETNAME n', 'CONFIG GET *'],
    ...['MULTI', 'EXEC', 'WATCH k', 'INFO', 'MEMORY USAGE k', 'OBJECT ENCODING k', 'SLOWLOG GET', 'PING', 'COMMAND'],
    ...['SCRIPT DEBUG YES', 'LATENCY DOCTOR'],
  ])
    assert.equal(refusal(line, 'read'), undefined, line);
});

test('before authentication, only commands that authenticate or end the connection are allowed', () => {
  const open = [...commands.values()]
    .filter((command) => requiredPermission(command, []) === 'none')
    .map(({ name }) => name);
  assert.deepEqual(open.sort(), ['auth', 'hello', 'quit', 'reset']);
  for (const command of commands.values()) {
    if (open.includes(command.name)) continue;
    const line = [command.name, ...Array.from({ length: Math.abs(command.arity) - 1 }, () => 'x')].join(' ');
    assert.equal(refusal(line, undefined), 'NOAUTH Authentication required.', command.name);
  }
});

test('a command without a permission does not compile', () => {
  const described = { syntax: 'x', summary: '', session: () => 'ok' } as const;
  // @ts-expect-error: `permission` is missing.
  define('server', [described]);
  assert.equal(requiredPermission(define('server', [{ ...described, permission: 'none' }])[0]!, []), 'none');
});

test('role=write changes data, but neither flushes, administers nor sees other clients', () => {
  const withoutData = [...commands.values()]
    .filter((command) => command.kind === 'session' && requiredPermission(command, []) === 'write')
    .map(({ name }) => name);
  assert.deepEqual(withoutData.sort(), ['publish', 'spublish']);
  for (const line of [
    ...['FLUSHALL', 'FLUSHDB', 'SWAPDB 0 1', 'MONITOR', 'SLOWLOG GET', 'SLOWLOG RESET', 'SYNC', 'BGSAVE'],
    ...['CLIENT KILL TYPE normal', 'CLIENT PAUSE 1', 'CLIENT UNBLOCK 1', 'CONFIG SET maxmemory 0', 'CONFIG RESETSTAT'],
    ...['CONFIG SET notify-keyspace-events Ex maxmemory 0', 'SCRIPT FLUSH', 'LATENCY DOCTOR', 'FUNCTION LOAD x'],
    ...['FUNCTION FLUSH', 'CLUSTER FAILOVER TAKEOVER'],
  ])
    assert.match(refusal(line, 'write', false) ?? 'allowed', /^NOPERM/, line);
  for (const line of [
    ...['SET k v', 'DEL k', 'PUBLISH c m', 'EVAL s 0', 'FCALL f 0', 'SCRIPT LOAD s', 'CLIENT LIST', 'INFO', 'ROLE'],
    ...['CONFIG SET notify-keyspace-events Ex', 'SENTINEL GET-MASTER-ADDR-BY-NAME mymaster', 'CLUSTER SLOTS'],
  ])
    assert.equal(refusal(line, 'write', false), undefined, line);
  for (const command of ['EVAL', 'EVAL_RO', 'EVALSHA_RO', 'FCALL_RO'])
    for (const role of command === 'EVAL' ? (['write'] as const) : (['write', 'read'] as const))
      assert.match(refusal(`${command} s 0`, role)!, /with --engine, scripts require role=admin/);
});

test('only an administrator can load a script into an engine, but any client can load one into a node', () => {
  for (const role of ['read', 'write'] as const) {
    assert.match(refusal('SCRIPT load s', role)!, /with --engine, scripts require role=admin/);
    assert.equal(refusal('SCRIPT LOAD s', role, false), undefined);
  }
  assert.equal(refusal('SCRIPT LOAD s', 'admin'), undefined);
});
