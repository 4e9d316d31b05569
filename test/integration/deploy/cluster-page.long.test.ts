/** Follows docs/cluster.md on four machines, with its own code blocks, the packed package and real HAProxy. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { createInterface } from 'node:readline';
import { after, before, describe, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { eventually, onlyInFullRun, temporaryDirectory } from '#testing';
import { proxyArguments } from '../support/failover-recipes.ts';
import { run } from '../support/harness.ts';
import { Machine, whyNoMachines } from '../support/machines.ts';

const root = fileURLToPath(new URL('../../..', import.meta.url));
const page = readFileSync(join(root, 'docs/cluster.md'), 'utf8');
const blocksOf = (language: string, text = page): string[] =>
  [...text.matchAll(new RegExp(`^\`\`\`${language}\\n([^]*?)^\`\`\`$`, 'gm'))].map(([, code]) => code!);
const [setup, upgrade] = page.split('## 6. Upgrade\n') as [string, string];

const missing = (program: string) => spawnSync(program, ['-v']).error !== undefined && `there is no ${program}`;
const skip = onlyInFullRun || whyNoMachines() || missing('haproxy');

describe('the page for a cluster in production', { skip }, () => {
  const directory = temporaryDirectory('dcache-cluster-page-');
  let front: Machine;
  let nodes: Machine[] = [];

  /** Runs a script in the reader's shell session, which keeps its variables and its directory. */
  const inSession = (script: string, input?: string): Promise<string> =>
    front.run(
      `[ ! -e ~/session ] || . ~/session\n${script}\n{ export -p; echo "new_key='$new_key'; cd $PWD"; } > ~/session`,
      input,
    );

  /** Runs each shell block where the page says. */
  async function follow(text: string): Promise<void> {
    for (const block of blocksOf('sh', text)) {
      if (!block.startsWith('# On each node')) await inSession(block);
      else for (const node of nodes) await node.run(block.replace('10.0.0.1', node.address));
    }
  }

  before(async () => {
    const { pack } = await import(new URL('../../../scripts/interop/packed.mjs', import.meta.url).href);
    const tarball: string = pack(directory);
    // The machines cannot reach a registry, so fill npm's cache first.
    const cache = { npm_config_cache: join(directory, 'npm') };
    const installed = await run('npm', ['install', '--global', '--prefix', join(directory, 'first'), tarball], {
      env: cache,
    });
    assert.equal(installed.code, 0, installed.stderr);
    const registry = (await run('npm', ['config', 'get', 'registry'])).stdout.trim();
    const env = { ...cache, npm_config_registry: registry, npm_config_offline: 'true' };
    const machines = await Machine.startAll(directory, ['10.0.0.10', '10.0.0.1', '10.0.0.2', '10.0.0.3'], env);
    [front, ...nodes] = machines as [Machine, ...Machine[]];
    copyFileSync(tarball, join(front.home, basename(tarball)));
    symlinkSync(join(root, 'node_modules'), join(front.home, 'node_modules'));
    await follow(setup).catch(async (error) => {
      for (const machine of machines) console.error(await machine.run('tail /run/services.log || true'));
      throw error;
    });
  });

  after(() => Promise.all([front, ...nodes].map((machine) => machine?.[Symbol.asyncDispose]())));

  const [application, sentinel] = blocksOf('js') as [string, string];
  const withSentinel = application.replace(/^const redis = .*\n/m, sentinel);

  test('the status shows three nodes', async () => {
    const status = await inSession('dcache-client status');
    for (const expected of [/node1/, /node2/, /node3/, /leader/i]) assert.match(status, expected);
  });

  test('the clients of all languages count the same visits, and a neighbour counts its own', async () => {
    const node = 'node --input-type=module';
    const counts = [
      await inSession(node, application),
      await inSession(node, withSentinel),
      await inSession('php', `<?php\n${blocksOf('php')[0]}`),
      await inSession('/usr/bin/python3', blocksOf('python')[0]),
      await inSession(`REDIS_URL=\${REDIS_URL/$(cat shop.token)/$(cat blog.token)} ${node}`, application),
    ];
    assert.deepEqual(counts.map(Number), [1, 2, 3, 4, 1]);
  });

  test('PHP keeps a session', async () => {
    writeFileSync(join(front.home, 'php.ini'), blocksOf('ini')[0]!);
    await inSession('sed -i "s/TOKEN/$(cat blog.token)/" ~/php.ini');
    const program = `<?php session_id('reader'); session_start(); echo session_module_name(), $_SESSION['views'] = ($_SESSION['views'] ?? 0) + 1;`;
    for (const views of ['redis1', 'redis2']) assert.equal(await inSession('php -c ~/php.ini', program), views);
  });

  test("Rails caches a page, and clears its cache without the application's other data", async () => {
    const program = `
      require 'active_support/all'
      require 'ostruct'
      config = OpenStruct.new
      ${blocksOf('ruby')[0]}
      cache = ActiveSupport::Cache.lookup_store(config.cache_store)
      cache.write('page', 'old')
      p cache.read('page')
      cache.clear
      p cache.read('page')`;
    const visits = async () => Number(await inSession('node --input-type=module', application));
    const visitsBefore = await visits();
    assert.equal(await inSession('ruby', program), '"old"\nnil\n');
    assert.equal(await visits(), visitsBefore + 1);
  });

  test('the HTTP proxy recipes work with its certificates and tokens', { skip: missing('nginx') }, async () => {
    const addresses = nodes.map(({ address }) => `${address}:9200`);
    for (const [program, port] of [
      ['haproxy', 8081],
      ['nginx', 8082],
    ] as const) {
      mkdirSync(join(directory, program));
      front.spawn(
        `exec ${program} ${proxyArguments(program, join(directory, program), port, addresses, true).join(' ')}`,
      );
      const curl = (args: string) => inSession(`curl -fsS -H "Authorization: Bearer $DCACHE_TOKEN" ${args}`);
      await eventually(`${program} serves`, () => curl(`127.0.0.1:${port}/-/status`));
      await eventually(
        'a write succeeds',
        async () => (await curl(`-d ${port} 127.0.0.1:${port}/proxied`)) !== undefined,
      );
      for (const _ of nodes) assert.equal(await curl(`127.0.0.1:${port}/proxied`), `${port}`);
      await assert.rejects(front.run(`curl -fsS 127.0.0.1:${port}/proxied`), /401/);
    }
  });

  test('two applications work through a killed leader, and no connection fails in the upgrade', async (t) => {
    const toFactory = (code: string): string =>
      `(url) => { ${code.slice(code.indexOf('const tls'), code.indexOf('redis.on(')).replaceAll('process.env.REDIS_URL', 'url')} return redis; }`;
    writeFileSync(
      join(front.home, 'clients.mjs'),
      `${application.slice(0, application.indexOf('const tls'))}
      export const viaBalancer = ${toFactory(application)};
      export const viaSentinel = ${toFactory(withSentinel)};`,
    );
    copyFileSync(join(root, 'test/programs/machine/applications.mjs'), join(front.home, 'applications.mjs'));
    const applications = front.spawn(
      `. ~/session; SHOP_URL=$REDIS_URL BLOG_URL=\${REDIS_URL/$(cat shop.token)/$(cat blog.token)} exec node ~/applications.mjs`,
    );
    applications.stderr.pipe(process.stderr);
    const exited = once(applications, 'exit');
    const lines = createInterface({ input: applications.stdout })[Symbol.asyncIterator]();
    const progress = async (phase: string): Promise<void> => {
      applications.stdin.write(`${phase}\n`);
      assert.equal((await lines.next()).value, phase);
    };

    await progress('kill');
    const leaderAddress = await eventually('a node leads', async () => {
      const status = await inSession('dcache-client status');
      return /^node\d +([\d.]+):9200 +leader /m.exec(status)?.[1];
    });
    const leader = nodes.find(({ address }) => address === leaderAddress)!;
    await leader.run('systemctl kill dcache');
    await progress('kill');
    await leader.run(
      blocksOf('sh', upgrade)[1]!
        .replace(/.*npm install.*/, '')
        .replace('10.0.0.1', leader.address),
    );

    await progress('upgrade');
    await follow(upgrade);
    await progress('upgrade');
    applications.stdin.end();
    const report = String((await lines.next()).value);
    assert.deepEqual(await exited, [0, null]);
    t.diagnostic(report);
    assert.deepEqual(JSON.parse(report).failedConnections.upgrade, []);
  });

  test('a node also starts with the command for a machine without systemd', async () => {
    const node = nodes[0]!;
    await node.run('systemctl kill dcache');
    node.spawn(/^Without systemd, .*`(.*)`/m.exec(page)![1]!).stderr.resume();
    await node.run(blocksOf('sh', upgrade)[1]!.trim().split('\n').at(-1)!);
  });
});

test('the page has the HAProxy lines that the reference gives', () => {
  const reference = /^\| HAProxy \| (.*) \|$/m.exec(readFileSync(join(root, 'docs/redis.md'), 'utf8'))![1]!;
  const lines = [...reference.matchAll(/`(.*?)`/g)].map(([, line]) => line!.replace('node1:', '10.0.0.1:'));
  assert.ok(lines.length >= 3);
  for (const line of lines) assert.ok(page.includes(`  ${line}\n`), line);
});
