import { createHash } from 'node:crypto';
import { utf8 } from '#base';
import type { LuaHost, LuaSource } from '../host.ts';
import { LuaMachine } from '../machine.ts';

/** A command returns its first argument, and the command `fail` an error. */
const host: LuaHost = {
  call: ([name], result) => {
    const isError = Buffer.from(name!).toString() === 'fail';
    if (isError) result.error('ERR no');
    else result.string(name!);
    return isError;
  },
  callFunction: (_, __, result) => void result.boolean(false),
};

export function newMachine(isGuest: (script: LuaSource) => boolean = () => false): LuaMachine<unknown> {
  const named = (field: string) => (content: unknown) => ({ [field]: plain(content) });
  const typed = {
    ...{ err: (text: string) => new Error(text), ok: named('ok'), double: named('double'), map: named('map') },
    ...{ set: named('set'), big_number: named('big_number'), verbatim_string: named('verbatim_string') },
  };
  return new LuaMachine<unknown>({ version: '7.0.15', versionNumber: 0x07000f, typed, isGuest });
}

const shared = newMachine();

/** Ends a script when its time is checked for this number of times, so that the speed of the machine does not matter. */
export function endAfter(polls: number): () => void {
  let left = polls;
  return () => {
    if (--left <= 0) throw Object.assign(new Error('the time is over'), { code: 'timeout' });
  };
}

export interface RunOptions {
  readonly machine?: LuaMachine<unknown>;
  readonly args?: readonly string[];
  readonly poll?: () => void;
}

/** Returns the result with texts in place of bytes. */
export function run(source: string, { machine = shared, args = [], poll = () => {} }: RunOptions = {}): unknown {
  const script = { source: utf8(source), sha: createHash('sha1').update(source).digest('hex'), name: 'test' };
  return plain(machine.run(script, { keys: [utf8('key')], args: args.map(utf8) }, host, poll));
}

function plain(value: unknown): unknown {
  if (value instanceof Uint8Array) return Buffer.from(value).toString();
  return Array.isArray(value) ? value.map(plain) : value;
}
