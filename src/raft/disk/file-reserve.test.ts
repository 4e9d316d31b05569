import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FileReserve, isFileLimitError } from './file-reserve.ts';

const short = (): Error => Object.assign(new Error('EMFILE: too many open files'), { code: 'EMFILE' });

test('if the process has too many open files, the reserve provides one', async () => {
  const reserve = new FileReserve();
  let failures = 3;
  const open = async (): Promise<string> => {
    if (failures-- > 0) throw short();
    return 'opened';
  };
  assert.equal(await reserve.open(open), 'opened');
  failures = 3;
  assert.equal(await reserve.open(open), 'opened', 'the reserve was filled again');
});

test('when the reserve is empty, the error reaches the caller; so does any other error', async () => {
  const reserve = new FileReserve();
  let calls = 0;
  const never = (): Promise<never> => {
    calls++;
    return Promise.reject(short());
  };
  await assert.rejects(reserve.open(never), isFileLimitError);
  assert.ok(calls > 1 && calls < 20, `${calls} tries`);
  await assert.rejects(
    reserve.open(() => Promise.reject(new Error('EIO'))),
    /EIO/,
  );
});
