// The stores of `application.mjs` and `zones.mjs`. Each one starts its servers and the application.
import { execFileSync, fork, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { chmodSync, chownSync, mkdtempSync } from 'node:fs';
import { Agent, get } from 'node:http';
import { join } from 'node:path';
import { eventually, freePort } from '#testing';
import { medianUs } from '../cluster.mjs';
import { startRedis } from '../redis.mjs';

export const stores = {
  everysec: {
    title: "dcache, `dataDir`, `fsync: 'everysec'`",
    loses: '2 s',
    ...embedded((dataDir) => ({ dataDir, fsync: 'everysec' })),
  },
  'redis-everysec': { title: 'Redis, `appendfsync everysec`', loses: '2 s', ...redis('everysec') },
  always: { title: 'dcache, `dataDir`', loses: 'nothing', ...embedded((dataDir) => ({ dataDir })) },
  'redis-always': { title: 'Redis, `appendfsync always`', loses: 'nothing', ...redis('always') },
  postgres: { title: 'PostgreSQL', loses: 'nothing', start: startPostgres },
  memory: { title: 'dcache in memory', loses: 'everything, as does a restart', ...embedded(() => ({})) },
  three: {
    title: 'dcache, follower of three with `dataDir`',
    loses: 'nothing, even with a lost disk',
    start: startThree,
  },
};

/** The stores of `zones.mjs`, grouped by where a write is when it is acknowledged. */
export const zoneStores = Object.entries({
  'on one machine, not synced': {
    'Redis in another zone, `everysec`': redis('everysec').start,
    "one instance, `fsync: 'everysec'`": stores.everysec.start,
  },
  'on one disk': {
    'Redis in another zone, `always`': redis('always').start,
    'one instance with `dataDir`': stores.always.start,
  },
  'in memory in two zones': {
    'Redis with two replicas, `WAIT 1`': redis('everysec', 2).start,
    'three instances in memory': (context) => startThree(context, { dataDir: undefined }),
  },
  'on disks in two zones': {
    'Redis with two replicas, `always`, `WAIT 1`': redis('always', 2).start,
    'three instances with `dataDir`': startThree,
    'the same without `accelerate`': (context) => startThree(context, {}, false),
    'without `accelerate`, with reads at `lease`': (context) =>
      startThree(context, { readConsistency: 'lease' }, false),
  },
}).flatMap(([durability, group]) => Object.entries(group).map(([title, start]) => ({ title, durability, start })));

const newFolder = ({ bench }) => mkdtempSync(join(bench.folder, 'data-'));

/** With replicas, the application waits for one of them after each write. */
function redis(fsync, replicas = 0) {
  const start = async (context) => {
    const { bench, host = '127.0.0.1' } = context;
    const flags = ['--appendonly', 'yes', '--appendfsync', fsync, '--repl-diskless-sync-delay', '0'];
    if (context.host) flags.push('--bind', '127.0.0.1', host, '--protected-mode', 'no');
    const startServer = (...more) => startRedis(bench, ['--dir', newFolder(context), ...flags, ...more]);
    const { rpc } = await startServer();
    for (let i = 0; i < replicas; i++) await startServer('--replicaof', host, String(rpc));
    return startApplication(context, { url: `redis://${host}:${rpc}`, waitsForReplica: replicas > 0 });
  };
  return { start };
}

function embedded(optionsWith) {
  return {
    start: (context) => startApplication(context, { options: optionsWith(newFolder(context)) }),
  };
}

/** Three instances that have disks by default. Returns a follower, because two of three requests arrive at one. */
async function startThree(context, changes = {}, accelerates = true) {
  const { host = '127.0.0.1' } = context;
  const secret = randomUUID();
  const peers = await Promise.all([0, 1, 2].map(async () => `${host}:${await freePort()}`));
  const start = (listen) =>
    startApplication(context, {
      options: { listen, peers, expect: 3, secret, dataDir: newFolder(context), ...changes },
      accelerates,
    });
  const all = await Promise.all(peers.map(start));
  return (await all[0].ask('role')) === 'leader' ? all[1] : all[0];
}

async function startPostgres(context) {
  const programs = execFileSync('pg_config', ['--bindir'], { encoding: 'utf8' }).trim();
  const [folder, port] = [newFolder(context), String(await freePort())];
  const how = { cwd: folder, stdio: 'ignore' };
  // PostgreSQL refuses to run as root.
  if (process.getuid() === 0) {
    how.uid = Number(execFileSync('id', ['-u', 'postgres']));
    chmodSync(context.bench.folder, 0o711);
    chownSync(folder, how.uid, -1);
  }
  execFileSync(join(programs, 'initdb'), ['-D', folder, '-A', 'trust', '-U', 'postgres'], how);
  context.bench.adopt(spawn(join(programs, 'postgres'), ['-D', folder, '-p', port, '-k', folder], how), 'SIGQUIT');
  await eventually('PostgreSQL answers', () =>
    execFileSync(join(programs, 'pg_isready'), ['-h', '127.0.0.1', '-p', port]),
  );
  return startApplication(context, { postgres: `postgres://postgres@127.0.0.1:${port}/postgres` });
}

async function startApplication({ bench, packages, lib }, store) {
  const child = bench.adopt(
    fork(new URL('./instance.mjs', import.meta.url), [JSON.stringify({ ...store, packages, lib })]),
  );
  const ended = new AbortController();
  child.once('exit', () => ended.abort(new Error('the application has ended')));
  const answer = async () => (await once(child, 'message', { signal: ended.signal }))[0];
  const ask = (...order) => {
    child.send(order);
    return answer();
  };
  const port = await answer();
  return { ask, loadPages: (count) => (port === null ? null : loadPages(port, count)) };
}

async function loadPages(port, count) {
  const agent = new Agent({ keepAlive: true });
  const load = async (path, headers) => {
    const [response] = await once(get({ host: '127.0.0.1', port, path, agent, headers }), 'response');
    if (response.statusCode !== 200) throw new Error(`${path} has the status ${response.statusCode}`);
    await once(response.resume(), 'end');
    return response.headers;
  };
  const [cookie] = (await load('/login'))['set-cookie'][0].split(';');
  return medianUs(count, () => load('/account', { cookie })).finally(() => agent.destroy());
}
