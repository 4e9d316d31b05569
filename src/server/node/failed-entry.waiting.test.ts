import assert from 'node:assert/strict';
import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { fromUtf8, silentLogger, utf8 } from '#base';
import { CacheContent, type ContentCommand } from '#state';
import { set } from '#state/testing';
import { eventually, freePort, temporaryDirectory } from '#testing';
import type { ServerOptions } from '../config/settings/options.ts';
import { SnapshotFileReader } from './admin/snapshot-file.ts';
import { Server } from './server.ts';

const folder = temporaryDirectory('dcache-failed-entry-');

/** Makes every node throw when it applies a write of the key `fatal`. */
function plantFault({ mock }: TestContext): void {
  const { apply } = CacheContent.prototype;
  mock.method(CacheContent.prototype, 'apply', function (this: CacheContent, command: ContentCommand) {
    if ('key' in command && fromUtf8(command.key) === 'fatal') throw new Error('a planted fault');
    return apply.call(this, command);
  });
}

async function start(all: readonly ServerOptions[]) {
  const errors: string[] = [];
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (_: object, message: string) => void warnings.push(message) };
  const servers = all.map((options) => new Server(options, { logger, onFatal: ({ message }) => errors.push(message) }));
  await Promise.all(servers.map((server) => server.start().catch(() => {})));
  return { servers, errors, warnings, stop: () => Promise.all(servers.map((server) => server.stop())) };
}

test('if all nodes stop at an entry, the flag in their error starts them with all other data', async (t) => {
  plantFault(t);
  const addresses = await Promise.all([0, 1, 2].map(async () => `127.0.0.1:${await freePort()}`));
  const options = await Promise.all(
    addresses.map(async (addr, at) => ({
      ...{
        id: `n${at}`,
        http: true,
        addr,
        rpcPort: await freePort(),
        inMemory: false,
        dataDir: join(folder, `n${at}`),
      },
      ...(at === 0 ? { bootstrap: true } : { join: [addresses[0]!] }),
    })),
  );
  const first = await start(options);
  const [leader] = first.servers as [Server];
  await eventually(
    'three vote',
    () => leader.servers().filter(({ voteStatus }) => voteStatus === 'Voter').length === 3,
  );
  await leader.write(set('before', 'kept'));
  await assert.rejects(leader.write(set('fatal', '1')));
  await eventually('a majority has stopped', () => first.errors.length >= 2);
  await first.stop();
  const [, name = ''] = /a planted fault\. If all nodes stop at this entry, skip it with --skip-entry (\S+); see/.exec(
    first.errors[0]!,
  )!;

  const other = await start(options.map((one) => ({ ...one, skipEntry: [name.replace(/-.*/, '-00000000')] })));
  await eventually('another checksum skips nothing', () => other.errors.length >= 2);
  await other.stop();

  const { servers, errors, warnings, stop } = await start(options.map((one) => ({ ...one, skipEntry: [name] })));
  t.after(stop);
  await eventually('all are ready', () => servers.every(({ isReady }) => isReady));
  await servers[1]!.write(set('after', 'written'));
  for (const server of servers) {
    const found = await server.readMany(['before', 'fatal', 'after'].map(utf8));
    assert.deepEqual(
      found.map((one) => one && fromUtf8(one.value)),
      ['kept', undefined, 'written'],
    );
  }
  assert.deepEqual(errors, []);
  assert.equal(warnings.filter((text) => /^skipped all writes of log entry \d+/.test(text)).length, 3);
});

test('a node in memory that cannot apply an entry saves its data in a file that only its owner can read', async (t) => {
  plantFault(t);
  const addr = `127.0.0.1:${await freePort()}`;
  const { servers, errors, stop } = await start([
    { http: true, standalone: true, addr, rpcPort: 0, dataDir: folder, inMemory: true },
  ]);
  t.after(stop);
  await servers[0]!.write(set('before', 'kept'));
  await assert.rejects(servers[0]!.write(set('fatal', '1')));
  await eventually('it has stopped', () => errors.length > 0);
  const [, path = ''] = /its data was saved to (\S+); restore it with dcache-client snapshot-restore/.exec(errors[0]!)!;
  assert.equal(statSync(path).mode & 0o077, 0);
  const reader = new SnapshotFileReader(1_048_576);
  reader.write(readFileSync(path));
  assert.equal(fromUtf8(reader.finish().get(utf8('before'))!.value), 'kept');
});
