// Tests bcache's Keyv adapter and ClientStore: runs Keyv's test suite for stores, with Keyv 5 and 6. Installs the
// packages into a temporary folder. Exits with 1 if a test fails.
import { freePortFiles, installPacked, isInstallOnly, run } from './packed.mjs';

const suite = `import keyvTestSuite, { keyvIteratorTests } from '@keyv/test-suite';
import { createCache } from 'dcache/bcache';
import { KeyvBcache } from 'dcache/bcache/keyv';
import { Keyv } from 'keyv';
import * as test from 'vitest';

const cache = await createCache();
const store = () => new KeyvBcache(cache);
keyvTestSuite(test, Keyv, store);
keyvIteratorTests(test, Keyv, store);
`;

const clientSuite = `import keyvTestSuite, { keyvIteratorTests } from '@keyv/test-suite';
import { Client, ClientStore } from 'dcache/client';
import { Server } from 'dcache/server';
import { Keyv } from 'keyv';
import * as test from 'vitest';
import { freePort } from './free-port.mjs';

const rpcPort = await freePort();
const server = new Server({ grpc: true, standalone: true, rpcPort, addr: '127.0.0.1:' + (await freePort()) });
await server.start();
const client = new Client({ address: '127.0.0.1:' + rpcPort });
await client.set('outside', 'stays');
test.afterAll(async () => {
  test.expect(String(await client.get('outside'))).toBe('stays');
  await client.close();
  await server.stop();
});
const store = () => new ClientStore(client, { prefix: 'cache:' });
keyvTestSuite(test, Keyv, store);
keyvIteratorTests(test, Keyv, store);
`;

const files = {
  'package.json': '{ "private": true, "type": "module" }',
  'suite.test.js': suite,
  'client.test.js': clientSuite,
  ...freePortFiles,
};
const runs = [
  { name: 'Keyv 5', packages: ['keyv@5', '@keyv/test-suite@2', 'vitest@4'], args: [] },
  // With Keyv 6, deleting many keys returns a list for every store. The test suite expects the result of Keyv 5.
  { name: 'Keyv 6', packages: ['keyv@6'], args: ['-t', '^(?!.*nonexistent keys resolves to false)'] },
];

let failed = 0;
let folder;
for (const { name, packages, args } of runs) {
  // The second folder is a copy of the first one with another version of Keyv.
  folder = installPacked(name.replace(' ', '').toLowerCase(), files, packages, folder);
  if (isInstallOnly) continue;
  try {
    console.log(`${name}:\n${run('npx', ['vitest', 'run', ...args], folder, { NO_COLOR: '1' })}`);
  } catch (error) {
    failed++;
    console.error(`${name}: ${error.message}`);
  }
}
process.exit(failed > 0 ? 1 : 0);
