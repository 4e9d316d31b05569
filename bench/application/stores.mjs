// The stores of `application.mjs`. Each one starts its servers and the application.
import { execFileSync, fork, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, chownSync, mkdtempSync } from 'node:fs';
import { Agent, get } from 'node:http';
import { join } from 'node:path';
import { eventually, freePort } from '@dcache/testing';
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
    isEmbedded: true,
    start: startThree,
  },
};

const newFolder = ({ bench }) => mkdtempSync(join(bench.folder, 'data-'));

function redis(fsync) {
  const flags = ['--appendonly', 'yes', '--appendfsync', fsync];
  const start = async (context) => {
    const { rpc } = await startRedis(
      context.bench,
      ['--dir', newFolder(context), ...flags],
      process.env.NEW_REDIS_SERVER,
    );
    return startApplication(context, { url: `redis://127.0.0.1:${rpc}` });
  };
  return { start };
}

function embedded(optionsWith) {
  return {
    isEmbedded: true,
    start: (context) => startApplication(context, { options: optionsWith(newFolder(context)) }),
  };
}

/** Three instances with disks. Returns a follower, because two of three requests arrive at one. */
async function startThree(context) {
  const peers = await Promise.all([0, 1, 2].map(async () => `127.0.0.1:${await freePort()}`));
  const start = (listen) =>
    startApplication(context, { options: { listen, peers, expect: 3, dataDir: newFolder(context) } });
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
