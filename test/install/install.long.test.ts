/** Installs the package in empty applications, from its tarball and from git. */

import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { before, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { copyWorkspace, eventually, freePort, onlyInFullRun, temporaryDirectory } from '#testing';
import { http, run } from '../integration/support/harness.ts';
import { RespWire } from '../integration/support/resp-wire.ts';
import { compileSamples, runSamples } from './samples.ts';

const root = fileURLToPath(new URL('../../', import.meta.url));
let folder: string;
let tarball: string;
/** An application with the tarball, shared by most tests. Each test writes its own files there. */
let app: string;

before(async () => {
  folder = temporaryDirectory('dcache-install-');
  const copy = process.env['PACKED_WORKSPACE'] ?? (await mkdtemp(join(folder, 'workspace-')));
  if (!process.env['PACKED_WORKSPACE']) {
    copyWorkspace(root, copy);
    await npm(copy, ['pack']);
  }
  tarball = join(copy, (await readdir(copy)).find((file) => file.endsWith('.tgz'))!);
  app = await application(tarball);
});

async function npm(cwd: string, args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await run('npm', args, { cwd });
  assert.equal(code, 0, `npm ${args.join(' ')}: ${stderr.slice(-2_000)}`);
  return stdout;
}

/** Creates an application that contains only these packages. */
async function application(...packages: string[]): Promise<string> {
  const path = await mkdtemp(join(folder, 'app-'));
  await writeFile(join(path, 'package.json'), '{"name":"app","private":true}');
  await npm(path, ['install', '--no-audit', '--no-fund', '--prefer-offline', ...packages]);
  return path;
}

/** Runs a program in the folder of the application. */
async function program(app: string, name: string, text: string, ...flags: string[]): Promise<string> {
  await writeFile(join(app, name), text);
  const { code, stdout, stderr } = await run(process.execPath, [...flags, name], { cwd: app });
  assert.equal(code, 0, stderr.slice(-2_000));
  return stdout;
}

/** Makes `require` load the CommonJS build, as Jest does. */
const asJest = '--no-require-module';

/** Starts a node with the installed command, writes with the installed client, and reads over HTTP. */
async function writesAndReads(app: string): Promise<void> {
  const command = (name: string): string => join(app, 'node_modules', '.bin', name);
  const rpcPort = await freePort();
  const flags = [
    '--http',
    '--grpc',
    '--resp',
    '--bootstrap',
    '--rpc-port',
    `${rpcPort}`,
    '--addr',
    `127.0.0.1:${await freePort()}`,
  ];
  const node: ChildProcess = spawn(command('dcache'), flags, { stdio: 'ignore' });
  const ended = new Promise((resolve) => node.once('close', resolve));
  try {
    await eventually('it is ready', async () => (await http(rpcPort, 'GET', '/-/ready')).status === 200);
    const set = await run(command('dcache-client'), ['--addr', `127.0.0.1:${rpcPort}`, 'set', 'hello', 'world']);
    assert.equal(set.code, 0, set.stderr);
    assert.equal((await http(rpcPort, 'GET', '/hello')).text, 'world');
    assert.match((await http(rpcPort, 'GET', '/-/')).text, /<html/i, 'the page comes with it');
    const wire = new RespWire(rpcPort);
    assert.equal(await wire.send('EVAL', 'return 7', '0'), ':7\r\n', 'so does the interpreter of scripts');
    wire.close();
  } finally {
    node.kill('SIGTERM');
    await ended;
  }
}

const uses = `
  const server = new Server({ id: 'n', grpc: true, bootstrap: true, addr: '127.0.0.1:0', rpcPort: 0, inMemory: false, dataDir: 'data-' + process.pid });
  await server.start();
  while (!server.isReady) await new Promise((resolve) => setTimeout(resolve, 10));
  const client = new Client({ address: server.rpcAddr });
  await client.set('k', 'v');
  const cache = await createCache();
  cache.set('one', 1);
  console.log(Buffer.from(await client.get('k')).toString(), cache.get('one'));
  await Promise.all([client.close(), cache.close(), server.stop()]);
`;

test('the tarball contains both commands and the libraries, as ES modules and CommonJS', async () => {
  await writesAndReads(app);
  const names = '{ Client, createCache, Server }';
  assert.equal(await program(app, 'a.mjs', `import ${names} from 'dcache';${uses}`), 'v 1\n');
  assert.equal(
    await program(app, 'a.cjs', `const ${names} = require('dcache'); (async () => {${uses}})();`, asJest),
    'v 1\n',
  );
  const [first, second] = [await freePort(), await freePort()];
  const member = (own: number, other: number, then: string): string => `
    import { createCache } from 'dcache/bcache';
    const cache = await createCache({ listen: '127.0.0.1:${own}', peers: ['127.0.0.1:${other}'] });
    ${then}
    await cache.close();`;
  const until = (condition: string): string => `while (!(${condition})) await new Promise((go) => setTimeout(go, 10));`;
  const [, told] = await Promise.all([
    program(app, 'one.mjs', member(first, second, `cache.set('from', 'one'); ${until("cache.get('heard')")}`)),
    program(
      app,
      'two.mjs',
      member(
        second,
        first,
        // It stays until the first process has the answer and has left.
        `${until("cache.get('from') && cache.members().length > 1")} console.log(cache.get('from')); cache.set('heard', true); ${until('cache.members().length === 1')}`,
      ),
    ),
  ]);
  assert.equal(told, 'one\n', 'two processes are one cache');
});

test('require works while import is loading the same entry point, and instanceof recognizes the errors of both', async () => {
  const text = `
    const entries = Object.keys(require('dcache/package.json').exports).filter((entry) => entry !== './package.json');
    Promise.all(entries.map(async (entry) => {
      const importing = import('dcache' + entry.slice(1));
      await new Promise(setImmediate);
      const [required, imported] = [require('dcache' + entry.slice(1)), await importing];
      const errors = Object.keys(imported).filter((name) => name.endsWith('Error'));
      return errors.map((name) => new required[name]() instanceof imported[name] && new imported[name]() instanceof required[name]);
    })).then((results) => console.log(results.length > 10, results.flat().length > 5, results.flat().every(Boolean)));`;
  assert.equal(await program(app, 'same.cjs', text), 'true true true\n');
  await writeFile(join(app, 'plugin.cjs'), "require('dcache/client');");
  await writeFile(join(app, 'plugin.mjs'), "import 'dcache/client';");
  const plugins = "await Promise.all([import('./plugin.cjs'), import('./plugin.mjs')]); console.log('loaded');";
  assert.equal(await program(app, 'plugins.mjs', plugins), 'loaded\n');
});

test('the tarball has nothing that makes npm or Yarn warn during its installation', async () => {
  const { scripts } = JSON.parse(await readFile(join(app, 'node_modules', 'dcache', 'package.json'), 'utf8'));
  for (const name of ['prepare', 'preinstall', 'install', 'postinstall']) assert.equal(scripts[name], undefined, name);
});

test('the installed command reads configuration files of every format', async () => {
  const files = {
    'a.json': '{"rpc-port": 9300, "http": true}',
    'a.yaml': 'rpc-port: 9300\nhttp: true',
    ...Object.fromEntries(
      ['toml', 'hcl', 'ini', 'env', 'properties'].map((e) => [`a.${e}`, 'rpc_port=9300\nhttp=true']),
    ),
  };
  for (const [name, text] of Object.entries(files)) {
    await writeFile(join(app, name), text);
    const { stdout, stderr } = await run(join(app, 'node_modules', '.bin', 'dcache'), ['config', '--conf', name], {
      cwd: app,
    });
    assert.match(stdout, /^rpc-port = 9300 /m, `${name}: ${stderr}`);
  }
});

test('a strict TypeScript program compiles with the package, as an ES module and as CommonJS', async () => {
  const text = `
    import { type Cache, Client, createCache, Server, type ServerOptions } from 'dcache';
    import { Client as Same, type SetOptions } from 'dcache/client';
    interface User { readonly name: string }
    const options: ServerOptions = { id: 'n', http: true };
    const write: SetOptions = { ttlMs: 5 };
    const client: Same = new Client({ address: new Server(options).rpcAddr });
    export const revision: Promise<number> = client.set('k', 'v', write);
    export const cache: Promise<Cache<User>> = createCache<User>({ maxKeys: 5 });
    export const name = async (): Promise<string | undefined> => (await cache).get('k')?.name;
  `;
  await mkdir(join(app, 'node_modules', '@types'), { recursive: true });
  const settings = (module: string, resolution: string): object => ({
    compilerOptions: {
      module,
      moduleResolution: resolution,
      target: 'es2022',
      lib: ['es2023', 'esnext.disposable'],
      noEmit: true,
      strict: true,
      exactOptionalPropertyTypes: true,
      noUncheckedIndexedAccess: true,
      skipLibCheck: false,
      types: ['node'],
      typeRoots: [join(root, 'node_modules', '@types')],
    },
  });
  const compiler = join(root, 'node_modules', '.bin', 'tsc');
  await writeFile(join(app, 'a.cts'), text);
  const defaultImport = "// @ts-expect-error The ES module has no default export.\nimport missing from 'dcache';";
  await writeFile(join(app, 'a.mts'), `${text}${defaultImport}`);
  for (const [module, resolution, files] of [
    ['node16', 'node16', ['a.mts', 'a.cts']],
    ['nodenext', 'nodenext', ['a.mts', 'a.cts']],
    ['esnext', 'bundler', ['a.mts']],
  ] as const) {
    await writeFile(join(app, 'tsconfig.json'), JSON.stringify({ ...settings(module, resolution), files }));
    const { code, stdout } = await run(compiler, ['-p', app]);
    assert.equal(code, 0, `${module}: ${stdout.slice(0, 2_000)}`);
  }
});

test('every code sample of the manual compiles and runs with the package', async () => {
  await runSamples(app, await compileSamples(app));
});

test('the types compile with the types of the newest Node.js, without skipLibCheck', {
  skip: onlyInFullRun,
}, async () => {
  const app = await application(tarball, '@types/node@26');
  await writeFile(
    join(app, 'a.mts'),
    "import { createCache } from 'dcache';\nexport const cache = await createCache();\n",
  );
  const compilerOptions = { module: 'nodenext', target: 'es2024', strict: true, noEmit: true, types: ['node'] };
  await writeFile(join(app, 'tsconfig.json'), JSON.stringify({ compilerOptions, files: ['a.mts'] }));
  const { code, stdout } = await run(join(root, 'node_modules', '.bin', 'tsc'), ['-p', app]);
  assert.equal(code, 0, stdout.slice(0, 2_000));
});

test('an application can be bundled as an ES module and as CommonJS, without the server', async () => {
  const uses = `
    const client = new Client({ address: 'localhost:1' });
    createCache().then(async (cache) => {
      cache.set('one', 1);
      console.log(cache.get('one'));
      await Promise.all([client.close(), cache.close()]);
    });`;
  await writeFile(join(app, 'whole.mjs'), `import { Client, createCache } from 'dcache';${uses}`);
  await writeFile(
    join(app, 'parts.mjs'),
    `import { Client } from 'dcache/client'; import { createCache } from 'dcache/bcache';${uses}`,
  );
  // The bundle runs in another folder, so that it cannot load files of the package.
  const elsewhere = await mkdtemp(join(folder, 'bundled-'));
  for (const name of ['whole', 'parts'])
    for (const [format, end] of [
      ['esm', 'mjs'],
      ['cjs', 'cjs'],
    ] as const) {
      const file = `${name}.${end}`;
      const flags = ['--bundle', '--platform=node', `--format=${format}`, `--outfile=${join(elsewhere, file)}`];
      const { code, stderr } = await run(join(root, 'node_modules', '.bin', 'esbuild'), [`${name}.mjs`, ...flags], {
        cwd: app,
      });
      assert.equal(code, 0, stderr.slice(0, 2_000));
      const text = await readFile(join(elsewhere, file), 'utf8');
      assert.doesNotMatch(text, /--bootstrap|server-on-demand/);
      const ran = await run(process.execPath, [file], { cwd: elsewhere });
      assert.equal(ran.stdout, '1\n', ran.stderr.slice(0, 2_000));
    }
});

test('no bundle has a `using` declaration, which Rspack cannot minify', async () => {
  const lib = join(app, 'node_modules', 'dcache', 'lib');
  for (const file of (await readdir(lib, { recursive: true })).filter((name) => /\.c?js$/.test(name)))
    assert.equal(/\busing \w+ ?=/.exec(await readFile(join(lib, file), 'utf8'))?.[0], undefined, file);
});

test('the exports of the server behave like the originals, and load the server on first use', async () => {
  const text = (load: string, other: string): string => `
    ${load}
    class Mine extends Server {}
    const options = { http: true };
    const mine = new Mine(options);
    ${other}
    console.log(mine instanceof Mine, mine instanceof Server, mine instanceof Other, new Server(options).status().id !== '');`;
  const esm = text("import { Server } from 'dcache';", "const { Server: Other } = await import('dcache/server');");
  const cjs = text("const { Server } = require('dcache');", "const { Server: Other } = require('dcache/server');");
  assert.equal(await program(app, 'a.mjs', esm), 'true true true true\n');
  assert.equal(await program(app, 'a.cjs', cjs, asJest), 'true true true true\n');
  const loaded = "console.log(Object.keys(require.cache).some((path) => path.endsWith('server.cjs')));";
  assert.equal(
    await program(app, 'b.cjs', `const { Client, createCache } = require('dcache'); ${loaded}`, asJest),
    'false\n',
  );
});

test('the package can be installed from git, without a build step for the user', { skip: onlyInFullRun }, async () => {
  const app = await application(`git+file://${root}`);
  await writesAndReads(app);
  // npm does not run `prepack` for a package from git.
  await checkLinks(join(app, 'node_modules', 'dcache'));
});

test('a file that was deleted since the last packing is not packed again', { skip: onlyInFullRun }, async () => {
  const own = await mkdtemp(join(folder, 'workspace-'));
  copyWorkspace(root, own);
  const page = join(own, 'src/server/observe/page/public/old.txt');
  const bundled = async (): Promise<boolean> => {
    const { code, stderr } = await run(process.execPath, ['scripts/build/bundle.mjs'], { cwd: own });
    assert.equal(code, 0, stderr.slice(-2_000));
    return existsSync(join(own, 'lib/page/old.txt'));
  };
  await writeFile(page, 'old');
  assert.equal(await bundled(), true);
  await rm(page);
  assert.equal(await bundled(), false);
});

test('the contents of the tarball match its manifest for all kinds of imports', { skip: onlyInFullRun }, async () => {
  const bin = (name: string): string => join(root, 'node_modules', '.bin', name);
  const installed = join(app, 'node_modules', 'dcache');
  const pages = (await readdir(installed, { recursive: true })).filter((file) => /^(?!node_modules).*\.md$/.test(file));
  assert.ok(pages.includes('docs/production.md') && pages.includes('docs/design/failover.md'));
  assert.doesNotMatch(pages.join(), /ARCHITECTURE|CONTRIBUTING/);
  for (const page of pages) await checkLinks(installed, page);
  const lint = await run(bin('publint'), ['--strict', '--pack', 'false', installed]);
  assert.equal(lint.code, 0, lint.stdout);
  const types = await run(bin('attw'), [tarball, '--profile', 'node16']);
  assert.equal(types.code, 0, types.stdout);
});

/** Checks that every link in a page leads to an installed file or to the web. */
async function checkLinks(installed: string, page = 'README.md'): Promise<void> {
  const text = await readFile(join(installed, page), 'utf8');
  for (const [, target] of text.matchAll(/\]\((?!https?:|#)([^)\s#]+)/g))
    assert.ok(existsSync(join(installed, dirname(page), target!)), `${installed}: ${page} links to ${target}`);
}
