import assert from 'node:assert/strict';
import { test } from 'node:test';
import { commands } from '../connection/table.ts';
import { checkWrite } from './sizes.ts';

test('members, fields and elements have the limit of values', () => {
  const limits = { maxKeyBytes: 10, maxValueBytes: 20 };
  const [short, long, longKey] = ['x', 'x'.repeat(21), 'x'.repeat(11)];
  const fault = (line: string): string | undefined => {
    const args = line.split(' ').map((one) => Buffer.from(one));
    const command = commands.get(line.split(' ')[0]!.toLowerCase())!;
    assert.ok(command.kind === 'write');
    try {
      checkWrite(command.toCommand(args, { nowMs: 0, maxValueBytes: 20 }, 0)!, limits as never);
      return undefined;
    } catch (error) {
      return (error as Error).message;
    }
  };
  for (const line of [
    ...['HSET k F v', 'HSET k f F', 'SADD k a F', 'ZADD k 1 F', 'RPUSH k a F', 'LSET k 0 F', 'LINSERT k BEFORE a F'],
    ...['HSETNX k f F', 'HINCRBY k F 1', 'LMOVE k K LEFT LEFT', 'SMOVE k K a', 'HSET K f v'],
  ]) {
    assert.match(fault(line.replace(/\bF\b/, long).replace(/\bK\b/, longKey)) ?? '', /^ERR .* bytes/, line);
    assert.equal(fault(line.replace(/\b[FK]\b/g, short)), undefined, line);
  }
});
