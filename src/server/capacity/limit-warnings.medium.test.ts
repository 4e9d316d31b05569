import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '#base';
import { CommandType, encodeLogEntry } from '#protocol';
import { type Bounds, CacheStateMachine } from '#state';
import { freePort, until } from '#testing';
import type { ServerOptions } from '../config/settings/options.ts';
import { Server } from '../node/server.ts';
import { LimitWarnings } from './limit-warnings.ts';

const founded = { maxBytes: 64 * 2 ** 20, eviction: 'none' } as const;

/** The warnings of a node that was started with the limits `asked`. */
function said(
  { maxBytes, eviction }: Pick<ServerOptions, 'maxBytes' | 'eviction'>,
  ...bounds: (typeof founded)[]
): string[] {
  const lines: string[] = [];
  const logger = { ...silentLogger, warn: (_: object, line: string) => void lines.push(line) };
  const checked = new LimitWarnings({ id: 'n1', asked: { maxBytes, eviction } }, logger);
  for (const one of bounds) checked.checkFlags(one);
  return lines;
}

test('if the given limits differ from those of the cluster, one warning names them', () => {
  assert.deepEqual(said({ maxBytes: 2 ** 30 }, founded, founded), [
    'the cluster has --max-bytes 67108864; --max-bytes 1073741824 on this node has no effect, because this setting applies only to a new cluster; use CONFIG SET to change a running cluster',
  ]);
  assert.match(
    said({ maxBytes: 2 ** 30, eviction: 'fifo' }, founded)[0]!,
    /--max-bytes 67108864 and --eviction none; --max-bytes 1073741824 and --eviction fifo on this node have no effect/,
  );
  assert.match(said({ maxBytes: founded.maxBytes, eviction: 'sieve' }, founded)[0]!, /has --eviction none; --eviction/);
});

test('there is no warning if the limits are equal or were not given', () => {
  assert.deepEqual(said({}, founded), []);
  assert.deepEqual(said(founded, founded), []);
});

const addrOf = async (): Promise<string> => `127.0.0.1:${await freePort()}`;

test('the limits are reported from a snapshot as from the log entry that sets them', async () => {
  const machine = (told: Bounds[]) => new CacheStateMachine({}, undefined, (bounds) => void told.push(bounds));
  const [told, restored]: [Bounds[], Bounds[]] = [[], []];
  const first = machine(told);
  const commands = [{ type: CommandType.configure, ...founded }] as const;
  first.apply({ data: encodeLogEntry({ stampMs: 1, commands }) });
  const snapshot = first.snapshot();
  await machine(restored).restore(
    (async function* () {
      yield* snapshot.chunks();
    })(),
  );
  snapshot.close();
  assert.deepEqual([told, restored], [[founded], [founded]]);
});

test('a joining node reports the limits of the cluster, and the founder reports nothing', async () => {
  const warnings: [node: string, line: string][] = [];
  const start = async (id: string, options: ServerOptions): Promise<Server> => {
    const logger = { ...silentLogger, warn: (_: object, line: string) => void warnings.push([id, line]) };
    const server = new Server({ id, http: true, rpcPort: 0, ...options }, { logger });
    await server.start();
    return server;
  };
  const [addr, ...addrs] = [await addrOf(), await addrOf(), await addrOf()] as const;
  const first = await start('first', { addr, bootstrap: true, ...founded });
  const servers = [first];
  try {
    await until('the founder is ready', () => first.isReady);
    servers.push(await start('silent', { addr: addrs[0], join: [addr] }));
    servers.push(await start('other', { addr: addrs[1], join: [addr], maxBytes: 2 ** 30 }));
    await until('all are ready', () => servers.every((server) => server.isReady));
    const about = warnings.filter(([, line]) => line.includes('the cluster has'));
    assert.deepEqual(
      about.map(([node]) => node),
      ['other'],
    );
    assert.match(about[0]![1], /--max-bytes 67108864; --max-bytes 1073741824 on this node has no effect/);
  } finally {
    for (const server of servers.reverse()) await server.stop();
  }
});

test('a node warns once of a limit that its host cannot hold beside the process', () => {
  const lines: string[] = [];
  const logger = { ...silentLogger, warn: (_: object, line: string) => void lines.push(line) };
  const warnings = new LimitWarnings({ id: 'n1', asked: { maxBytes: undefined, eviction: undefined } }, logger);
  for (const mib of [64, 160, 160]) warnings.checkHost(mib * 2 ** 20, { memoryBytes: 2 ** 28, heapBytes: 2 ** 27 });
  assert.match(
    lines.join('\n'),
    /^the memory limit is 160 MiB .* has only 256 MiB .* maxmemory 48mb, which evicts .*$/,
  );
});
