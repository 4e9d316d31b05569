// Creates lib/, the contents of the published package: server, client and bcache with their dependencies, as ES
// modules and CommonJS, with types. A bundle loads in half the time that hundreds of files take, and contains no unused
// code.
import {
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { isBuiltin } from 'node:module';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build as esbuild } from 'esbuild';
import { bundleThread, onAnySystem, threadFromText } from './bundle-embedded.mjs';
import { licensesOf } from './bundle-licenses.mjs';
import { bundleTypes } from './bundle-types.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '../..');
const lib = join(root, 'lib');
const source = (path) => join(root, 'src', path);

/** The modules that programs can import: name after `dcache/` -> file. */
const libraries = {
  index: source('all/index.ts'),
  server: source('server/index.ts'),
  testing: source('server/node/solo/testing.ts'),
  embedded: source('embedded/index.ts'),
  client: source('client/index.ts'),
  bcache: source('bcache/index.ts'),
  'bcache-keyv': source('bcache/adapters/keyv.ts'),
  'bcache-fastify': source('bcache/adapters/fastify.ts'),
  'bcache-unstorage': source('bcache/adapters/unstorage.ts'),
  'bcache-next': source('bcache/adapters/next.ts'),
  'bcache-redis': source('bcache/adapters/redis.ts'),
  'bcache-rate-limit': source('bcache/adapters/rate-limit.ts'),
};
const programs = {
  'dcache-bin': source('bin/dcache.ts'),
  'dcache-client-bin': source('bin/dcache-client.ts'),
  'healthcheck-bin': source('bin/healthcheck.ts'),
  'io-worker': source('server/api/io/io-worker.ts'),
};

const last = join(lib, 'THIRD-PARTY-LICENSES.txt');
if (isMade()) {
  console.log(`${basename(lib)}/ is up to date`);
  process.exit();
}

/** Whether nothing has changed since the last run. Tests, benchmarks and npm run this script whenever they need lib/. */
function isMade() {
  if (!existsSync(last)) return false;
  const madeMs = statSync(last).mtimeMs;
  const sources = globSync('src/**/*.*', { cwd: root, exclude: ['**/*.test.ts', 'src/*/test', 'src/{sim,testing}'] });
  // The time of the page's directory shows that a file was deleted. A deleted module also changes its importer.
  const inputs = [
    ...sources,
    ...globSync('scripts/build/*', { cwd: root }),
    'src/server/observe/page/public',
    'package-lock.json',
  ];
  return inputs.every((path) => statSync(join(root, path)).mtimeMs <= madeMs);
}

/** Not bundled: a package with a WebAssembly file, and packages that belong to the application. */
const external = ['@cdktn/hcl2json', 'fastify', 'keyv', 'next'];

/**
 * Writes the version into the bundle. An application that bundles the package again has no package.json beside the
 * code.
 */
const versions = {
  name: 'the version as text',
  setup({ onLoad }) {
    const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
    onLoad({ filter: onAnySystem(/src\/(client|server)\/version\.ts$/) }, () => ({
      contents: `export const version = ${JSON.stringify(version)};`,
    }));
  },
};

/**
 * Replaces `require` of Node.js modules in dependencies. ES modules have no `require`. Creating one needs
 * `import.meta.url`, which is empty when an application bundles the module as CommonJS.
 */
const builtins = {
  name: 'modules of Node.js',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^(node:)?[a-z]/ }, ({ path, kind }) =>
      kind === 'require-call' && isBuiltin(path) ? { path, namespace: 'builtin' } : undefined,
    );
    onLoad({ filter: /./, namespace: 'builtin' }, ({ path }) => ({
      contents: `module.exports = process.getBuiltinModule(${JSON.stringify(path)});`,
    }));
  },
};

/** Some modules read files from their own folder. These files are in lib/ now. */
const moved = {
  name: 'files beside the code',
  setup({ onLoad }) {
    const change = (filter, from, to) =>
      onLoad({ filter: onAnySystem(filter) }, ({ path }) => {
        const text = readFileSync(path, 'utf8');
        if (!text.includes(from)) throw new Error(`${path} no longer reads ${from}: update scripts/build/bundle.mjs`);
        return { contents: text.replaceAll(from, to), loader: 'default' };
      });
    change(/src\/server\/observe\/page\/files\.ts$/, './public/', './page/');
    change(/src\/server\/api\/io\/thread-handle\.ts$/, './io-worker.ts', './io-worker.js');
    change(/src\/raft\/disk\/write-worker\.ts$/, './write-worker.ts', './write-worker.js');
    change(/grpc-health-check\/build\/src\/health\.js$/, '/../../proto', '/proto');
    change(/@grpc\/reflection\/build\/src\/implementations\/reflection-v1(alpha)?\.js$/, '../../proto/', './proto/');
  },
};

const common = {
  bundle: true,
  platform: 'node',
  target: 'node26',
  // Rspack's minifier cannot parse `using`, so an application could not bundle the package.
  supported: { using: false },
  minifySyntax: true,
  legalComments: 'none',
  external,
  alias: {
    // Its main file loads its modules in a way that bundlers cannot follow.
    'jsonc-parser': 'jsonc-parser/lib/esm/main.js',
    '@grpc/grpc-js': join(root, 'scripts/build/grpc-for-reflection.js'),
  },
  plugins: [moved, versions],
  logLevel: 'warning',
  outdir: lib,
};

/** The source files of all bundles. */
const bundled = new Set();

async function build(options) {
  const result = await esbuild({ ...options, metafile: true });
  for (const file of Object.keys(result.metafile.inputs)) bundled.add(file);
  return result;
}

rmSync(lib, { recursive: true, force: true });
mkdirSync(lib);

const { server: serverFile, testing: testingFile, ...parts } = libraries;

/** The modules that run inside an application, and can be bundled with it. */
await build({
  ...common,
  entryPoints: parts,
  format: 'esm',
  splitting: true,
  chunkNames: 'parts/[name]-[hash]',
  plugins: [moved, versions, builtins, threadFromText, { name: 'the server on demand', setup: serverOnDemand }],
});

// esbuild imports shared chunks for their side effects, although they have none. An application's bundler would warn of each.
for (const file of readdirSync(lib, { recursive: true }).filter((name) => name.endsWith('.js'))) {
  const text = readFileSync(join(lib, file), 'utf8');
  writeFileSync(join(lib, file), text.replace(/^import "\.\/(parts\/)?chunk-\w+\.js";\n/gm, ''));
}

const serverAsModule = {
  ...common,
  format: 'esm',
  splitting: true,
  banner: {
    js: [
      "import{createRequire as __createRequire}from'node:module';import{dirname as __folderOf}from'node:path';",
      "import{fileURLToPath as __pathOf}from'node:url';",
      'const require=__createRequire(import.meta.url),__filename=__pathOf(import.meta.url),__dirname=__folderOf(__filename);',
    ].join(''),
  },
};
await build({
  ...serverAsModule,
  entryPoints: { server: serverFile, ...programs },
  plugins: [...common.plugins, threadFromText],
});

/** The server for tests has its own copy of the code, which uses no timers that a test can replace. */
const testing = { entryPoints: { testing: testingFile }, inject: [join(root, 'scripts/build/real-time.js')] };
await build({ ...serverAsModule, ...testing, chunkNames: 'testing-[name]-[hash]' });

await bundleThread(build, common, source);

// The edge runtime of Next.js cannot load the chunks that the other modules share.
await build({
  ...common,
  entryPoints: { 'bcache-next-edge': source('bcache/adapters/next-edge.ts') },
  format: 'esm',
});

// The worker thread of the log gets a bundle of its own, without the rest of the server.
await build({ ...common, entryPoints: { 'write-worker': source('raft/disk/write-worker.ts') }, format: 'esm' });

const asCommonJs = {
  ...common,
  format: 'cjs',
  outExtension: { '.js': '.cjs' },
  define: { 'import.meta.url': '__url' },
  banner: { js: "const __url=require('node:url').pathToFileURL(__filename).href;" },
};
const adapters = Object.fromEntries(Object.entries(parts).filter(([name]) => name.startsWith('bcache-')));
const others = Object.fromEntries(Object.entries(parts).filter(([name]) => !(name in adapters)));

// Files load public classes from each other instead of including copies, so that `instanceof` works.
const indexParts = { '#server': './server-on-demand.cjs', '#client': './client.cjs', '#bcache': './bcache.cjs' };
await buildCommonJs({ entryPoints: { server: serverFile, ...others } }, ({ path, importer }) =>
  importer === libraries.index ? indexParts[path] : undefined,
);
const publicClasses = /^\.[./]*\/(cache|errors|api\/namespace|rate-limit\/counters|(settings\/)?argument-error)\.ts$/;
await buildCommonJs({ entryPoints: adapters }, ({ path }) => (publicClasses.test(path) ? './bcache.cjs' : undefined));
await buildCommonJs(testing, () => undefined);

/** `fileOf` returns the bundle that replaces an import, if any. */
function buildCommonJs(options, fileOf) {
  const setup = ({ onResolve }) =>
    onResolve({ filter: /^[#.]/ }, (request) => {
      const path = fileOf(request);
      return path && { path, external: true };
    });
  return build({
    ...asCommonJs,
    ...options,
    plugins: [moved, versions, threadFromText, { name: 'parts once', setup }],
  });
}

/** The index loads the server only when a program uses it, because most programs need only the client or the cache. */
function serverOnDemand({ onResolve }) {
  onResolve({ filter: /^#server$/ }, ({ importer }) =>
    importer === libraries.index ? { path: './server-on-demand.js', external: true, sideEffects: false } : undefined,
  );
}
const onDemand = readFileSync(join(root, 'scripts/build/server-on-demand.js'), 'utf8');
writeFileSync(join(lib, 'server-on-demand.js'), onDemand);
writeFileSync(
  join(lib, 'server-on-demand.cjs'),
  onDemand
    .replace(/^import .*\n/m, '')
    .replace("createRequire(import.meta.url)('./server.js')", "require('./server.cjs')")
    .replace(/^export const (\w+) =/gm, 'exports.$1 ='),
);

cpSync(source('server/observe/page/public'), join(lib, 'page'), { recursive: true });
for (const folder of ['grpc-health-check/proto', '@grpc/reflection/build/proto'])
  cpSync(join(root, 'node_modules', folder), join(lib, 'proto'), { recursive: true });
rmSync(join(lib, 'proto/sample'), { recursive: true });
cpSync(source('lua/lua.wasm'), join(lib, 'lua.wasm'));

await bundleTypes(libraries, external, join(lib, 'types'));

const licenses = [...licensesOf(bundled), readFileSync(source('lua/lua-licenses.txt'), 'utf8')];
writeFileSync(last, licenses.sort().join(`\n${'-'.repeat(80)}\n\n`));

console.log(`made ${basename(lib)}/`);
