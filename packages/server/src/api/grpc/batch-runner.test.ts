import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '@dcache/base';
import type { UnaryCall } from '@dcache/grpc';
import { type Command, type CommandHandler, CommandType, ReplyType } from '@dcache/protocol/commands';
import { BatchRunner } from './batch-runner.js';

/** Runs a read and then a write of its key on an engine, and returns what happened to the read. */
async function readBeforeWrite({ isDuplicate }: { readonly isDuplicate: boolean }): Promise<string> {
  const handler: Pick<CommandHandler, 'readMany' | 'write'> = {
    readMany: async () => [undefined],
    write: async (_, options) => {
      options!.order!.hasDuplicate = isDuplicate;
      return { type: ReplyType.ok, revision: 1 };
    },
  };
  const key = utf8('key');
  let outcome = 'pending';
  const record = (name: string) => (): void => {
    outcome = name;
  };
  await new BatchRunner(handler as CommandHandler, () => {}).run({
    steps: [
      { keys: [key], level: undefined, resolve: record('read'), reject: record('failed'), skip: record('skipped') },
      { command: { type: CommandType.delete, key } as Command, resolve() {}, reject() {} },
    ],
    session: { session: 1, sequence: 1, lowestUnanswered: 1 },
    isRetry: false,
    call: { admit() {} } as unknown as UnaryCall,
  });
  return outcome;
}

test('on an engine, a batch skips its reads if another copy of it has already written', async () => {
  assert.equal(await readBeforeWrite({ isDuplicate: false }), 'read');
  assert.equal(await readBeforeWrite({ isDuplicate: true }), 'skipped');
});
