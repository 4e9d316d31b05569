import assert from 'node:assert/strict';
import { Server } from 'node:net';
import { test } from 'node:test';
import { silentLogger } from '#base';
import { ClientListener } from './client-listener.ts';

test('closing the listener while it binds a port closes that port, and the listener can be opened again', async (t) => {
  const listener = new ClientListener(undefined, silentLogger);
  t.after(() => listener.close());
  const { listen } = Server.prototype;
  const { mock } = t.mock.method(Server.prototype, 'listen');
  mock.mockImplementationOnce(function (this: Server, ...args: unknown[]) {
    Reflect.apply(listen, this, args);
    listener.close();
    return this;
  });
  await assert.rejects(listener.open(0), { name: 'AbortError' });
  assert.deepEqual(
    mock.calls.map((call) => (call.this as Server).listening),
    [false],
  );
  assert.ok((await listener.open(0)) > 0);
});
