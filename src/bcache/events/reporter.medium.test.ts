import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { createServer } from 'node:net';
import { afterEach, type TestContext, test } from 'node:test';
import type { JoinReason } from '#serf';
import { freePort, HandClock, until } from '#testing';
import { type Cache, createCache } from '../cache.ts';
import { joinFailureMessage } from '../net/join-fault.ts';
import type { CacheOptions } from '../options.ts';

interface Warning {
  readonly code: string;
  readonly message: string;
}

/** Collects the warnings of the process from now on. */
function warningsOf(context: TestContext): Warning[] {
  const warnings: Warning[] = [];
  context.mock.method(process, 'emitWarning', (message: string, options: { code: string }) =>
    warnings.push({ code: options.code, message }),
  );
  return warnings;
}

const started: Cache<unknown>[] = [];
// An open cache of a failed test would keep the process running.
afterEach(() => Promise.all(started.splice(0).map((cache) => cache.close())));

async function start(options: CacheOptions): Promise<Cache<unknown>> {
  const cache = await createCache({ listen: '127.0.0.1:0', ...options });
  started.push(cache);
  return cache;
}

test('a node that finds no peer warns once, with each address and its reason, and reports when it finds another node', {
  timeout: 60_000,
}, async (context) => {
  const warnings = warningsOf(context);
  const port = await freePort();
  const cache = await start({ peers: [`127.0.0.1:${port}`, 'no-such-host.invalid:1'] });
  await until('it warns', () => warnings.length > 0, 20_000);
  const [{ code, message }] = warnings as [Warning];
  assert.equal(code, 'join-failed');
  assert.match(message, new RegExp(`127\\.0\\.0\\.1:${port}.*ECONNREFUSED`));
  assert.match(message, /cannot resolve no-such-host\.invalid/);
  const other = await start({ listen: `127.0.0.1:${port}` });
  await until('it says that it found the other', () => warnings.length > 1, 20_000);
  assert.deepEqual(
    warnings.map((warning) => warning.code),
    ['join-failed', 'peer-found'],
  );
  assert.match(warnings[1]!.message, new RegExp(`127\\.0\\.0\\.1:${port}`));
  await Promise.all([cache.close(), other.close()]);
  assert.equal(warnings.length, 2);
});

test('there is no warning without peers, with its own address as the only peer, with a logger, or if a peer starts a little later', {
  timeout: 60_000,
}, async (context) => {
  const warnings = warningsOf(context);
  const [own, missing, late] = [await freePort(), await freePort(), await freePort()];
  const said: unknown[] = [];
  const logger = { debug() {}, info() {}, error() {}, warn: (fields: object) => said.push(fields) };
  const caches = [
    await createCache(),
    await start({}),
    await start({ listen: `127.0.0.1:${own}`, peers: [`127.0.0.1:${own}`] }),
    await start({ peers: [`127.0.0.1:${missing}`], logger }),
    await start({ peers: [`127.0.0.1:${late}`] }),
    await start({ listen: `127.0.0.1:${late}` }),
  ];
  await until('the last two have met', () => caches.slice(-2).every((cache) => cache.members().length === 2));
  // Closing reports what has not been reported yet.
  await Promise.all(caches.map((cache) => cache.close()));
  assert.deepEqual(warnings, []);
  assert.equal((said[0] as { code: string }).code, 'join-failed');
});

test('a listener that is added after createCache gets the errors of the start, and no warning appears', {
  timeout: 60_000,
}, async (context) => {
  const warnings = warningsOf(context);
  const secret = (): readonly string[] => [randomBytes(32).toString('base64')];
  const first = await start({ keyring: secret() });
  const other = await start({ keyring: secret(), peers: [first.members()[0]!.address] });
  const errors: Error[] = [];
  other.on('error', (error) => errors.push(error));
  await until('the listener hears of it', () => errors.length > 0, 20_000);
  assert.equal((errors[0] as { code?: string }).code, 'join-failed');
  assert.match(errors[0]!.message, /same keyring/);
  await Promise.all([first.close(), other.close()]);
  assert.deepEqual(warnings, []);
});

test('the message for each reason why a peer does not answer says what to do', async () => {
  const silent = createServer((socket) => socket.end('HTTP/1.1 400 Bad Request\r\n\r\n'));
  await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve));
  const { port } = silent.address() as { port: number };
  const said: { code: string; error: string }[] = [];
  const logger = { debug() {}, info() {}, error() {}, warn: (fields: object) => said.push(fields as never) };
  const cache = await start({ peers: [`127.0.0.1:${port}`], logger });
  assert.match(said[0]!.error, /the listen port of another node/);
  await cache.close();
  silent.close();
  const remedy = (reason: JoinReason): string => joinFailureMessage(new Map([['a:1', { text: 'any text', reason }]]));
  assert.match(remedy('unresolved'), /host name/);
  assert.match(remedy('no-answer'), /firewall/);
  assert.match(remedy('not-listening'), /first node, you can ignore this message/);
  assert.doesNotMatch(remedy('key'), /first node/);
  assert.match(remedy('label'), /same cluster option/);
});

test('if a program stores the frozen object that it has read, a single warning says that changes to it are lost', async (context) => {
  const warnings = warningsOf(context);
  const cache = await createCache<unknown>({ copy: 'freeze' });
  cache
    .set('s', { views: 1 })
    .set('text', 'x')
    .set('text', 'x')
    .set('own', Object.freeze({ views: 1 }));
  const session = cache.get('s') as { views: number };
  // Without strict mode, the assignment is ignored.
  assert.equal(Reflect.set(session, 'views', 2), false);
  assert.deepEqual(warnings, []);
  cache.set('s', session).set('s', cache.get('s'));
  assert.equal(warnings.length, 1);
  assert.match(
    warnings.map(({ code, message }) => `${code} ${message}`).join(),
    /unchanged-value.*set\("s"\).*the copy option/,
  );
  await cache.close();
});

test('each class that cannot be cached has one warning, up to a limit', async (context) => {
  const warnings = warningsOf(context);
  const clock = new HandClock();
  const cache = await createCache({ clock });
  clock.pass(3_000);
  for (let i = 0; i < 60; i++) {
    const name = `Row${i >> 1}`;
    const Row = {
      [name]: class {
        save() {}
      },
    }[name]!;
    await cache.getOrSet(`k${i}`, () => ({ [`field${i}`]: new Row() }));
  }
  assert.deepEqual(
    warnings.map(({ message }) => /Row\d+/.exec(message)?.[0]),
    Array.from({ length: 20 }, (_, i) => `Row${i}`),
  );
});
