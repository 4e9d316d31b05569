// The first example of docs/embedded.md as a web application under development tools. scripts/interop/interop-laptop.mjs runs this file.
import assert from 'node:assert/strict';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { freePort, Program } from './program.mjs';

const [example] = readFileSync('first-example.mjs', 'utf8').split('await client.quit()');
const answer = (version) =>
  `async () => JSON.stringify({ version: ${version}, count: await client.incr('n'), port: redis.port })`;
const atTop = (version, more = '') => `${example}${more}\nexport const answer = ${answer(version)};`;
/** The server of Nuxt does not allow `await` at the top of a module. */
const inFunction = (version, more = '') => {
  const [imports, statements] = example.split(/(?=const redis)/);
  return `${imports}const started = (async () => { ${statements}${more}\nreturn ${answer(version)}; })();
    export const answer = async () => (await started)();`;
};

const server = `import { createServer } from 'node:http';
  import { answer } from './store.mjs';
  createServer(async (_, response) => response.end(await answer())).listen(process.env.PORT, '127.0.0.1');`;
const bin = (path) => resolve('node_modules', path);

/** `keepsNode`: the tool runs the edited module in the same thread. */
const tools = {
  'node --watch': { args: () => ['--watch', 'server.mjs'], files: { 'server.mjs': server } },
  nodemon: { args: () => [bin('nodemon/bin/nodemon.js'), 'server.mjs'], files: { 'server.mjs': server } },
  tsx: { args: () => [bin('tsx/dist/cli.mjs'), 'watch', 'server.ts'], files: { 'server.ts': server } },
  Vite: {
    args: (port) => [bin('vite/bin/vite.js'), '--host', '127.0.0.1', '--port', port],
    keepsNode: true,
    // SvelteKit loads its server in this way.
    files: {
      'vite.config.mjs': `const configureServer = (vite) => void vite.middlewares.use((_, response) =>
          vite.ssrLoadModule('/store.mjs').then((store) => store.answer()).catch(String).then((text) => response.end(text)));
        export default { plugins: [{ name: 'application', configureServer }] };`,
    },
  },
  Nuxt: {
    args: (port) => [bin('nuxt/bin/nuxt.mjs'), 'dev', '--host', '127.0.0.1', '--port', port],
    store: 'server/store.mjs',
    moduleOf: inFunction,
    files: {
      'nuxt.config.mjs': `export default { compatibilityDate: '2026-01-01', telemetry: false, devtools: { enabled: false } };`,
      'server/routes/answer.mjs': `import { defineEventHandler } from 'h3'; import { answer } from '../store.mjs';
        export default defineEventHandler(answer);`,
    },
  },
  'Next.js': {
    args: (port) => [bin('next/dist/bin/next'), 'dev', '--hostname', '127.0.0.1', '--port', port],
    keepsNode: true,
    files: {
      'next.config.mjs': `export default { turbopack: { root: ${JSON.stringify(resolve())} } };`,
      'app/answer/route.js': `import { answer } from '../../store.mjs'; export const GET = async () => new Response(await answer());`,
    },
  },
};

for (const [name, { args, files, store = 'store.mjs', moduleOf = atTop, keepsNode = false }] of Object.entries(tools))
  test(`under ${name}, the data survives an edit, an exception and a kill, and Ctrl-C ends all`, async (t) => {
    const cwd = resolve('applications', name.replace(/\W+/g, '-'));
    const write = (file, text) => {
      mkdirSync(dirname(join(cwd, file)), { recursive: true });
      writeFileSync(join(cwd, file), text);
    };
    rmSync(cwd, { recursive: true, force: true });
    const all = { 'package.json': '{ "private": true, "type": "module" }', [store]: moduleOf(1), ...files };
    for (const [file, text] of Object.entries(all)) write(file, text);

    let tool;
    let port;
    const start = async () => {
      port = String(await freePort());
      tool = new Program(t, [process.execPath, ...args(port)], { cwd, env: { PORT: port } });
    };
    const ask = () =>
      fetch(`http://127.0.0.1:${port}/answer`, { signal: AbortSignal.timeout(30_000) })
        .then((response) => response.text())
        .catch(() => '');
    let count = 0;
    const serves = async (version) => {
      const text = await ask();
      if (!text.startsWith(`{"version":${version},`)) return undefined;
      const answer = JSON.parse(text);
      assert.ok(answer.count > count, `the count was ${count}, and is ${answer.count}`);
      count = answer.count;
      return answer;
    };
    /** Saves the file again from time to time, because a tool misses an edit soon after its start or another edit. */
    const edit = async (text, what, poll) => {
      let saves = 0;
      const save = () => write(store, `${text}\n// ${++saves}`);
      await pause(300);
      const timer = setInterval(save, 10_000);
      save();
      return tool.until(what, poll).finally(() => clearInterval(timer));
    };

    await start();
    const first = await tool.until('it serves', () => serves(1));
    const second = await edit(moduleOf(2), 'it serves the edit', () => serves(2));
    const broken = moduleOf(3, "if (redis.port) throw new Error(['planned', 'crash'].join(' '));");
    await edit(broken, 'it reports the exception', async () =>
      `${await ask()}${tool.output}`.includes('planned crash'),
    );
    const mended = await edit(moduleOf(4), 'it serves again', () => serves(4));
    if (keepsNode) assert.deepEqual([second.port, mended.port], [first.port, first.port]);

    tool.signal('SIGKILL');
    await tool.ended();
    await start();
    await tool.until('it serves after the kill', () => serves(4));
    // Time for a watcher to notice the files of the node.
    if (name === 'nodemon') await pause(1_500);
    assert.doesNotMatch(tool.output, /restarting due to changes/);
    tool.signal('SIGINT');
    await tool.ended();
  });
