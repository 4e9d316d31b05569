// The package with the fake timers of node:test, and with Sinon's, which Jest and Vitest use.
// Run by scripts/interop/interop-embedded.mjs.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { connect } from 'node:net';
import { mock, test } from 'node:test';
import FakeTimers from '@sinonjs/fake-timers';
import cases from './cases.cjs';

const toFake = [
  ...['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'setImmediate', 'clearImmediate'],
  ...['Date', 'performance', 'queueMicrotask'],
];
const loaders = {
  import: () => import('dcache/testing'),
  require: () => createRequire(import.meta.url)('dcache/testing'),
};

for (const [name, load] of Object.entries(loaders))
  test(`the server neither needs nor sets the timers of a test, which are fake before its ${name}`, async () => {
    const startS = Math.floor(Date.now() / 1_000);
    const clock = FakeTimers.install({ now: 0, toFake });
    try {
      const redis = await (await load()).startRedis();
      const socket = connect(redis.port, redis.host);
      const send = async (line) => {
        socket.write(`${line}\r\n`);
        return String(await once(socket, 'data'));
      };
      assert.equal(await send('EVAL "return redis.call([[set]], [[a]], 1, [[ex]], 600)" 0'), '+OK\r\n');
      assert.equal(await send('BLPOP empty 0.01'), '*-1\r\n');
      assert.equal(clock.countTimers(), 0);
      clock.tick(3_600_000);
      assert.equal(await send('EXISTS a'), ':1\r\n');
      assert.ok(Number((await send('TIME')).split('\r\n')[2]) >= startS);
      await redis.advance('1h');
      assert.equal(await send('EXISTS a'), ':0\r\n');
      await redis.stop();
    } finally {
      clock.uninstall();
    }
  });

let sinonClock;
const libraries = {
  Sinon: {
    install: () => (sinonClock = FakeTimers.install({ now: Date.now(), toFake })),
    advance: (ms) => sinonClock.tick(ms),
    remove: () => sinonClock.uninstall(),
  },
  'node:test': {
    install: () => mock.timers.enable(),
    advance: (ms) => mock.timers.tick(ms),
    remove: () => mock.timers.reset(),
  },
};

for (const [library, timers] of Object.entries(libraries))
  for (const [name, run] of cases) test(`${library}: ${name}`, () => run((entry) => import(entry), timers));
