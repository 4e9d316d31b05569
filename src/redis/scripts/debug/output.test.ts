import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { RespError } from '#protocol/commands';
import { RefusedCallError } from '../../syntax/errors.ts';
import { DebugOutput, SourceView } from './output.ts';

test('the debugger shows no reply for a call that was not started, whatever its error says', () => {
  const hasReply = (error: RespError): boolean => {
    const output = new DebugOutput(new SourceView(utf8('')));
    output.addCall([utf8('get')], error, 2);
    return output.toReply().some(({ text }) => text.startsWith('<reply>'));
  };
  assert.equal(hasReply(new RefusedCallError('ERR any text')), false);
  assert.equal(hasReply(new RespError('ERR a value from script')), true);
});
