/** The code samples of the manual, as an application would run them. */
import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, readdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { eventually, freePort, spawnRedis } from '#testing';
import { http, run } from '../integration/support/harness.ts';

const root = fileURLToPath(new URL('../../', import.meta.url));

interface Sample {
  readonly page: string;
  readonly language: string;
  readonly code: string;
}

async function pagesIn(folder: string): Promise<string[]> {
  return (await readdir(join(root, folder))).filter((file) => file.endsWith('.md')).map((file) => `${folder}/${file}`);
}

/** The recipes, the examples for test runners and the embedded Redis are in examples/. They, Upstash's clients, the backup, the production cluster and the samples with BullMQ, bson or Drizzle have tests of their own. */
async function samplesOf(...languages: readonly string[]): Promise<readonly Sample[]> {
  const docs = (await Promise.all(['docs', 'docs/bcache'].map(pagesIn)))
    .flat()
    .filter(
      (page) =>
        !/^docs\/(backup|cluster|recipes|testing-with-redis|embedded|guarantees|production|rest|server)\.md$/.test(
          page,
        ),
    );
  const found: Sample[] = [];
  for (const page of [
    'README.md',
    ...docs,
    ...['packages/bcache', 'packages/client', 'src/server'].map((name) => `${name}/README.md`),
  ])
    for (const [, language = '', code = ''] of (await readFile(join(root, page), 'utf8')).matchAll(
      /^```(\w+)\n([\s\S]*?)^```/gm,
    ))
      if (languages.includes(language) && !/from '(bullmq|bson|drizzle-orm)'/.test(code))
        found.push({ page, language, code });
  return found;
}

/** Makes packages that the samples import available to an application, without another installation. */
async function link(app: string, samples: readonly Sample[]): Promise<void> {
  const code = samples.map((sample) => sample.code).join('');
  const imports = [...code.matchAll(/from '((?:@[\w-]+\/)?[\w-]+)/g)].map(([, name = '']) => name);
  for (const name of new Set(imports))
    for (const one of [name, `@types/${name}`]) {
      const path = join(app, 'node_modules', one);
      if (existsSync(path) || !existsSync(join(root, 'node_modules', one))) continue;
      await mkdir(dirname(path), { recursive: true });
      await symlink(join(root, 'node_modules', one), path);
    }
}

/** Compiles all samples in a strict project, with each kind of module resolution. Returns the compiled files. */
export async function compileSamples(app: string): Promise<ReadonlyMap<Sample, string>> {
  const samples = await samplesOf('ts', 'js');
  assert.ok(samples.length > 15);
  await link(app, samples);
  const folder = join(app, 'samples');
  await mkdir(folder);
  const names = new Map(samples.map((sample, at) => [sample, `sample${at}.mts`]));
  for (const [{ code }, name] of names) await writeFile(join(folder, name), `${code}\nexport {};\n`);
  for (const module of ['node16', 'nodenext', 'esnext']) {
    const compilerOptions = {
      module,
      moduleResolution: module === 'esnext' ? 'bundler' : module,
      target: 'es2022',
      strict: true,
      lib: ['es2023', 'esnext.disposable', 'dom'],
      types: ['node'],
      typeRoots: [join(root, 'node_modules/@types')],
      exactOptionalPropertyTypes: true,
      skipLibCheck: true,
      outDir: 'built',
      preserveSymlinks: false,
    };
    await writeFile(join(folder, 'tsconfig.json'), JSON.stringify({ compilerOptions, files: [...names.values()] }));
    const { code, stdout } = await run(join(root, 'node_modules', '.bin', 'tsc'), ['-p', folder]);
    const pages = [...names].map(([{ page }, name]) => `${name}: ${page}`).join('\n');
    assert.equal(code, 0, `${module}: ${stdout.slice(0, 3_000)}\n${pages}`);
  }
  return new Map([...names].map(([sample, name]) => [sample, join(folder, 'built', name.replace('.mts', '.mjs'))]));
}

/** Runs the compiled samples with the installed package, and a node and Redis at the addresses that they use. */
export async function runSamples(app: string, compiled: ReadonlyMap<Sample, string>): Promise<void> {
  const [rpc, redis] = [await freePort(), await freePort()];
  const flags = ['--http', '--grpc', '--resp', '--bootstrap', '--rpc-port', `${rpc}`];
  const command = join(app, 'node_modules', '.bin', 'dcache');
  const children: ChildProcess[] = [
    spawn(command, [...flags, '--serf-addr', `127.0.0.1:${await freePort()}`], { stdio: 'ignore' }),
    spawnRedis(redis),
  ];
  const ended = Promise.all(children.map((child) => new Promise((resolve) => child.once('close', resolve))));
  try {
    await eventually('the node is ready', async () => (await http(rpc, 'GET', '/-/ready')).status === 200);
    for (const [{ page }, file] of compiled) {
      const code = await readFile(file, 'utf8');
      const [own, other] = [await freePort(), await freePort()];
      const local = code
        .replaceAll(/(?:localhost|[\d.]+):9200|(?<=Redis\()9200/g, (address) =>
          address === '9200' ? `${rpc}` : `127.0.0.1:${rpc}`,
        )
        .replaceAll('127.0.0.1:6379', `127.0.0.1:${redis}`)
        .replaceAll(/(listen: )'[\d.]+:12345(?:-\d+)?'/g, `$1'127.0.0.1:${own}'`)
        .replaceAll(/'[\d.]+:1234[56]'/g, `'127.0.0.1:${other}'`);
      const watches = local.includes('client.watch(');
      await writeFile(
        file,
        watches ? local.replace(/console\.log\(.*\);/, '$&\nprocess.exit();') : `${local}\nprocess.exit();\n`,
      );
      const running = run(process.execPath, [file], { cwd: app });
      let isRunning = true;
      void running.then(() => {
        isRunning = false;
      });
      while (watches && isRunning) await http(rpc, 'POST', '/user:1', { body: 'x' });
      const { code: exitCode, stderr } = await running;
      assert.equal(exitCode, 0, `${page}:\n${code}\n${stderr.slice(-2_000)}`);
    }
  } finally {
    for (const child of children) child.kill('SIGTERM');
    await ended;
  }
}
