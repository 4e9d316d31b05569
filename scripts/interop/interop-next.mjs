// Tests bcache's adapters for Next.js with Next.js itself. For each kind of cache handler, several workers build an
// app, and two servers with connected caches serve it. Both servers must serve what one of them has rendered, fetched
// or resized. After a revalidation on one server, both must render again. Next.js has 370 MB, so it is not a
// dependency: this script installs it into a temporary folder, or into the folder in `INTEROP_KEEP` (see packed.mjs).
// next-deployment.mjs then deploys a second build of each app, which the other bundler has built.
// `--quick` builds only the app of the recipe. The last line is `N passed, M failed`.
import { spawn } from 'node:child_process';
import { cpSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { eventually, freePort } from '#testing';
import { checkDeployment, deploymentFiles, keepRelease } from './next-deployment.mjs';
import { siteFiles } from './next-site.mjs';
import { installPacked, isInstallOnly, run, writeFiles } from './packed.mjs';

/** The recipe of docs/recipes.md. */
const recipe = join(dirname(fileURLToPath(import.meta.url)), '../../examples/bcache/next');
const servers = [];
const buildAddress = `127.0.0.1:${await freePort()}`;
/** The data source of the app. It counts its requests. */
let asked = 0;
const data = createServer((_, response) => response.end(`answer-${++asked}`));
await new Promise((resolve) => data.listen(0, '127.0.0.1', resolve));
const dataUrl = `http://127.0.0.1:${data.address().port}/`;

const common = {
  'package.json': '{ "name": "app", "private": true, "type": "module" }',
  'app/layout.jsx': 'export default function Root({ children }) { return <html><body>{children}</body></html>; }',
};
/** Several workers build the pages. */
const experimental = 'experimental: { cpus: 4, staticGenerationMinPagesPerWorker: 1 }';
/** More pages than one worker renders. Each page contains the process id of its worker. */
const items = `export const generateStaticParams = () => Array.from({ length: 24 }, (_, id) => ({ id: String(id) }));
export default async function Item({ params }) { BODY }`;

/**
 * The same page for both kinds of cache handlers of Next.js. It contains the process id of its renderer and the time.
 */
const apps = {
  recipe: {
    'package.json': common['package.json'],
    'next.config.mjs': `import recipe from './recipe/next.config.js';
export default { ...recipe, output: 'standalone', ${experimental} };`,
    // The files of the recipe are CommonJS.
    'recipe/package.json': '{}',
    'app/items/[id]/page.jsx': items.replace(
      'BODY',
      "'use cache'; return <p>{(await params).id + '-by-' + process.pid + '-at-' + Date.now()}</p>;",
    ),
  },
  cacheHandler: {
    ...common,
    'next.config.mjs': `import { createRequire } from 'node:module';
const { resolve } = createRequire(import.meta.url);
const images = { customCacheHandler: true };
export default { cacheMaxMemorySize: 0, cacheHandler: resolve('./isr-handler.mjs'), images, output: 'standalone', deploymentId: process.env.RELEASE, ${experimental} };`,
    'isr-handler.mjs': `import { nextIsrCacheHandler } from 'dcache/bcache/next';
const { CACHE_LISTEN: listen, CACHE_PEERS: peer } = process.env;
export default nextIsrCacheHandler({ listen, peers: peer ? [peer] : [], maxBytes: '64mb' });`,
    'app/page.jsx': `export const revalidate = 3600;
export default function Page() { return <p>{'by-' + process.pid + '-at-' + Date.now()}</p>; }`,
    'app/revalidate/route.js': `import { revalidatePath } from 'next/cache';
export async function POST() { revalidatePath('/'); return new Response('ok'); }`,
    'app/items/[id]/page.jsx': items.replace(
      'BODY',
      "return <p>{(await params).id + '-by-' + process.pid + '-at-' + Date.now()}</p>;",
    ),
    'app/data/route.js': `export async function GET(request) {
  const { searchParams } = new URL(request.url);
  const answer = await fetch(process.env.DATA_URL, { next: { revalidate: 3600, tags: ['data'] } });
  return new Response(searchParams.get('who') + ' got ' + (await answer.text()));
}`,
    'app/data-again/route.js': `import { revalidateTag } from 'next/cache';
export async function GET(request) { revalidateTag('data', { expire: 0 }); return new Response(new URL(request.url).search); }`,
    // An image with one pixel.
    'public/dot.png': Buffer.from(
      'iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg==',
      'base64',
    ),
  },
};

/** `cacheComponents`, which the recipe sets, does not allow edge routes. */
const sites = {
  recipe: { interceptor: 'middleware', hasEdgeRoute: false, bundlers: { v1: 'turbopack', v2: 'webpack' } },
  cacheHandler: { interceptor: 'proxy', hasEdgeRoute: true, bundlers: { v1: 'webpack', v2: 'turbopack' } },
};

let folder;
let failed = 0;
let passed = 0;
try {
  folder = installPacked('next', common, ['next@16', 'react@19', 'react-dom@19']);
  if (!isInstallOnly) {
    const test = [join(recipe, '../../../scripts/test.mjs'), 'src/bcache/adapters/next-isr.medium.test.ts'];
    run(process.execPath, test, folder, { NEXT_DIR: folder, NODE_TEST_CONTEXT: undefined });
  }
  const chosen = process.argv.includes('--quick') ? { recipe: apps.recipe } : apps;
  for (const [name, files] of Object.entries(isInstallOnly ? {} : chosen)) {
    console.log(`${name}:`);
    for (const old of ['app', 'public', 'recipe', '.next', 'middleware.js', 'proxy.js'])
      rmSync(join(folder, old), { recursive: true, force: true });
    if (name === 'recipe') {
      cpSync(recipe, join(folder, 'recipe'), { recursive: true });
      cpSync(join(recipe, 'app'), join(folder, 'app'), { recursive: true });
      rmSync(join(folder, 'recipe/app'), { recursive: true });
    }
    writeFiles(folder, files);
    const v1 = build(name, 'v1');
    const workers = renderers();
    say(`${workers.size} workers rendered the pages`, workers.size > 1);
    const both = [await start()];
    both.push(await start(both[0].address));
    await checkPages(...both);
    if (name === 'cacheHandler') {
      await checkFetch(...both);
      await checkImages(...both);
    }
    for (const { process: server } of both) server.kill('SIGKILL');
    await checkDeployment({ v1, v2: build(name, 'v2') }, sites[name], launch, say);
  }
} finally {
  for (const server of servers) server.kill('SIGKILL');
  data.close();
}
console.log(`${passed} passed, ${failed} failed`);
process.exit(failed > 0 ? 1 : 0);

function build(name, version) {
  const bundler = sites[name].bundlers[version];
  writeFiles(folder, { ...deploymentFiles(version, name === 'recipe'), ...siteFiles(sites[name], bundler) });
  // All workers get the same listen address, as from the environment of an app.
  const env = { CACHE_LISTEN: buildAddress, NEXT_TELEMETRY_DISABLED: '1', BUILD_TOKEN: '1', RELEASE: version };
  const output = run('sh', ['-c', `npx next build --${bundler} 2>&1`], folder, env);
  if (/warning/i.test(output)) console.log(output);
  say(`${version} builds with ${bundler} without a warning`, !/warning/i.test(output));
  return keepRelease(folder);
}

/** The ids of the processes that rendered pages during the build. */
function renderers() {
  const pages = readdirSync(join(folder, '.next/server/app/items')).filter((file) => file.endsWith('.html'));
  return new Set(
    pages.map((file) => /by-(\d+)-at/.exec(readFileSync(join(folder, '.next/server/app/items', file), 'utf8'))?.[1]),
  );
}

async function checkPages(first, other) {
  const rendered = await page(first);
  say('the second request gets the page that the first one rendered', (await page(first)) === rendered);
  await agree('a page that one server rendered is served by the other', async () => (await page(other)) === rendered);
  await fetch(`http://127.0.0.1:${first.port}/revalidate`, { method: 'POST' });
  const again = await eventually('the page is rendered again', async () => {
    const now = await page(other);
    return now === rendered ? undefined : now;
  }).catch(() => undefined);
  say('after a tag is revalidated on one server, a server renders the page again', again !== undefined);
  await agree('both servers serve the new page', async () => (await page(first)) === again);
}

async function checkFetch(first, other) {
  const got = await text(first, '/data?who=a');
  say('a fetch gets its response', /^a got answer-\d+$/.test(got));
  const same = got.replace('a got', 'b got');
  await agree(
    'a response that one server fetched is used by the other',
    async () => (await text(other, '/data?who=b')) === same,
  );
  await text(other, '/data-again?now');
  await agree('after its tag is revalidated on one server, both fetch it again', async () => {
    const now = await text(first, '/data?who=b');
    return now !== same && now === (await text(other, '/data?who=b'));
  });
}

async function checkImages(first, other) {
  const resize = ({ port }) => fetch(`http://127.0.0.1:${port}/_next/image?url=%2Fdot.png&w=64&q=75`);
  const made = await resize(first);
  say('an image is resized', made.ok && made.headers.get('x-nextjs-cache') === 'MISS');
  const bytes = Buffer.from(await made.arrayBuffer());
  await agree('an image that one server resized is served by the other', async () => {
    const served = await resize(other);
    return served.headers.get('x-nextjs-cache') === 'HIT' && bytes.equals(Buffer.from(await served.arrayBuffer()));
  });
}

async function start(peer = '') {
  const address = `127.0.0.1:${await freePort()}`;
  const args = [join(folder, 'node_modules/next/dist/bin/next'), 'start', '--hostname', '127.0.0.1'];
  return { ...(await launch(args, folder, { CACHE_LISTEN: address, CACHE_PEERS: peer, RELEASE: 'v1' })), address };
}

async function launch(args, cwd, own) {
  const port = await freePort();
  const env = {
    ...process.env,
    ...own,
    PORT: port,
    HOSTNAME: '127.0.0.1',
    DATA_URL: dataUrl,
    NEXT_TELEMETRY_DISABLED: '1',
  };
  const child = spawn(process.execPath, args, { cwd, env, stdio: ['ignore', 'ignore', 'inherit'] });
  servers.push(child);
  const server = { port, process: child };
  await eventually('Next.js answers', () => page(server));
  return server;
}

async function page(server) {
  return /by-\d+-at-\d+|Prices of [-\d:.TZ]+, by process \d+/.exec(await text(server, '/'))?.[0];
}

async function text({ port }, path) {
  return (await fetch(`http://127.0.0.1:${port}${path}`)).text();
}

async function agree(what, isSo) {
  say(what, await eventually(what, isSo).catch(() => false));
}

function say(what, isRight) {
  if (isRight) passed++;
  else failed++;
  console.log(`${isRight ? 'pass' : 'FAIL'}  ${what}`);
}
