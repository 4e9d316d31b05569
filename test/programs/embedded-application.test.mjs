// Takes examples/embedded through the life of an application. Run by scripts/interop/interop-embedded.mjs.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { io } from 'socket.io-client';
import { freePort } from './free-port.mjs';

const skip = process.platform !== 'linux' && 'only Linux has all of 127.0.0.0/8';
const hosts = ['127.59.0.1', '127.59.0.2', '127.59.0.3'];

class Deployment {
  folder = mkdtempSync(resolve('run-'));
  running = new Map();
  log = '';
  program = 'server.mjs';

  static async create(t, isOnDisk) {
    const made = Object.assign(new Deployment(), { isOnDisk, gossipPort: await freePort() });
    t.after(async () => {
      await Promise.all([...made.running.keys()].map((at) => made.end(at, 'SIGKILL')));
      rmSync(made.folder, { recursive: true });
    });
    return made;
  }

  publishName() {
    writeFileSync(join(this.folder, 'part'), JSON.stringify(hosts));
    renameSync(join(this.folder, 'part'), join(this.folder, 'hosts'));
  }

  /** Resolves when the instance serves. */
  async start(at, isAlone = false) {
    const port = await freePort();
    const env = {
      NODE_COMPILE_CACHE: process.env.NODE_COMPILE_CACHE,
      OVERWRITE_REUSED_MEMORY: process.env.OVERWRITE_REUSED_MEMORY,
      PORT: port,
      SECRET: 'a-secret/of:all@instances',
      NODE_OPTIONS: '--require ./late-dns.cjs',
      HOSTS_FILE: join(this.folder, 'hosts'),
      ...(this.isOnDisk && { DATA_DIR: join(this.folder, `data${at}`) }),
      ...(this.takeoverMs && { BACKUP: `file://${this.folder}/backup`, TAKEOVER_MS: this.takeoverMs }),
      ...(!isAlone && { LISTEN: `${hosts[at]}:${this.gossipPort}`, PEERS: 'web.test' }),
    };
    const child = spawn(process.execPath, [this.program], { env, stdio: ['ignore', 'ignore', 'pipe'] });
    child.stderr.on('data', (text) => {
      this.log += `${at}: ${text}`;
    });
    const instance = { child, url: `http://127.0.0.1:${port}`, exit: once(child, 'exit'), isUp: false };
    this.running.set(at, instance);
    await this.until(`instance ${at} serves`, () => this.ask(at, 'GET', '/sent'));
    instance.isUp = true;
  }

  async end(at, signal = 'SIGTERM') {
    const { child, exit } = this.running.get(at);
    this.running.get(at).isUp = false;
    child.kill(signal);
    await this.until(`instance ${at} ends at ${signal}`, () => child.exitCode !== null || child.signalCode !== null);
    const [code] = await exit;
    this.running.delete(at);
    if (signal === 'SIGTERM') assert.equal(code, 0, this.log);
  }

  get up() {
    return [...this.running].filter(([, { isUp }]) => isUp).map(([at]) => at);
  }

  /** Undefined if the request fails. */
  async ask(at, method, path, cookie = '') {
    try {
      const request = { method, headers: { cookie, connection: 'close' }, signal: AbortSignal.timeout(20_000) };
      const response = await fetch(this.running.get(at).url + path, request);
      return response.ok ? { body: await response.json(), cookie: response.headers.get('set-cookie') } : undefined;
    } catch {
      return undefined;
    }
  }

  async until(what, check) {
    for (const endMs = Date.now() + 90_000; Date.now() < endMs; await sleep(100)) {
      const result = await check();
      if (result) return result;
    }
    // Only the end of the output is shown, so it gets no stacks and no repeated lines.
    const lines = new Set(this.log.split('\n').filter((line) => !/^(\s|\})/.test(line)));
    assert.fail(`${[...lines].join('\n')}\nnot in time: ${what}`);
  }

  /** The number of instances that grant this lock. */
  async holders(name) {
    const answers = await Promise.all(this.up.map((at) => this.ask(at, 'POST', `/lock/${name}`)));
    return answers.filter((answer) => answer?.body).length;
  }
}

test('instances whose name resolves late wait, and then are one cluster', { skip }, async (t) => {
  const web = await Deployment.create(t, false);
  const started = Promise.all(hosts.map((_, at) => web.start(at)));
  await web.until('all wait', () => hosts.every((_, at) => web.log.includes(`${at}: dcache: waiting for a cluster`)));
  assert.deepEqual(web.up, []);
  web.publishName();
  await started;
  assert.equal(await web.holders('report'), 1);

  const socket = io(web.running.get(0).url, { transports: ['websocket'] });
  t.after(() => socket.close());
  const heard = new Set();
  socket.on('sent', (to) => heard.add(to));
  await once(socket, 'connect');
  // The workers of all instances take these jobs.
  for (let n = 0; n < 12; n++) assert.ok(await web.ask(n % 3, 'POST', `/mail/${n}`), web.log);
  await web.until('the events of all instances arrive', () => heard.size === 12);
});

test('no job, session or lock is lost from 1 to 3 instances, in restarts, and back to 1', { skip }, async (t) => {
  const web = await Deployment.create(t, true);
  web.publishName();
  await web.start(0, true);
  const { cookie } = await web.ask(0, 'POST', '/login/Ada');
  assert.equal(await web.holders('first'), 1);

  const accepted = [];
  let maxHolders = 0;
  let isBusy = true;
  t.after(() => {
    isBusy = false;
  });
  const load = (async () => {
    for (let n = 0; isBusy; n++, await sleep(100)) {
      if (await web.ask(web.up[n % web.up.length], 'POST', `/mail/${n}`)) accepted.push(String(n));
      maxHolders = Math.max(maxHolders, await web.holders(n));
    }
  })();
  const check = async (step) => {
    const before = accepted.length;
    await web.until(`jobs are accepted after ${step}`, () => accepted.length > before + 2);
    for (const at of web.up) {
      const { body } = await web.until(`${at} answers`, () => web.ask(at, 'GET', '/me', cookie.split(';')[0]));
      assert.equal(body, 'Ada', step);
    }
    assert.equal(await web.holders('first'), 0, step);
  };
  await check('the start');

  await web.end(0);
  await Promise.all(hosts.map((_, at) => web.start(at)));
  await check('the growth');
  for (const at of hosts.keys()) {
    await web.end(at);
    await web.start(at);
  }
  await check('a rolling restart');
  await web.end(1, 'SIGKILL');
  await check('kill -9');
  await web.start(1);
  await web.end(0);
  await web.end(2);
  await check('the shrinking');
  await web.end(1);
  await web.start(1, true);
  await check('a start without peers');

  isBusy = false;
  await load;
  assert.equal(maxHolders, 1);
  await web.until('all jobs have run', async () => {
    const sent = new Set((await web.ask(1, 'GET', '/sent'))?.body);
    return accepted.every((to) => sent.has(to));
  });
});

test('without a disk, overlapping deployments lose no job or session, and kill -9 only the last', {
  skip,
}, async (t) => {
  const web = Object.assign(await Deployment.create(t, false), { program: 'backed.mjs', takeoverMs: 600_000 });
  const times = '$& backupIntervalMs: 300, backupTakeoverMs: Number(process.env.TAKEOVER_MS),';
  writeFileSync(web.program, readFileSync('server.mjs', 'utf8').replace('backup: BACKUP,', times));
  web.publishName();
  await web.start(0, true);
  const [jobs, sessions] = [[], new Map()];
  let isBusy = true;
  t.after(() => {
    isBusy = false;
  });
  // As a load balancer, it also sends requests to an instance that has given way.
  const load = (async () => {
    for (let n = 0; isBusy; n++, await sleep(20)) {
      const at = web.up[n % web.up.length];
      if (await web.ask(at, 'POST', `/mail/${n}`)) jobs.push(String(n));
      const login = await web.ask(at, 'POST', `/login/user${n}`);
      // The answer begins before the session is saved, so only a second request shows that it is.
      const cookie = login?.cookie?.split(';')[0];
      if (cookie && (await web.ask(at, 'GET', '/me', cookie))?.body) sessions.set(cookie, `user${n}`);
    }
  })();
  const accepts = (before = jobs.length) => web.until('jobs are accepted', () => jobs.length > before + 5);
  for (const at of [1, 2]) {
    await accepts();
    await web.start(at, true);
    await accepts();
    await web.end(at - 1);
  }
  isBusy = false;
  await load;

  // The second upload from now on has begun after the last write.
  const records = () => readdirSync(join(web.folder, 'backup/log')).length;
  const before = records();
  await web.until('two uploads follow', async () => (await web.holders(Date.now())) && records() >= before + 2);
  await web.end(2, 'SIGKILL');
  web.takeoverMs = 100;
  await web.start(0, true);
  assert.match(web.log, /restored the state of \S+ from file:.*did not shut down cleanly/);
  for (const [cookie, name] of sessions) assert.equal((await web.ask(0, 'GET', '/me', cookie))?.body, name);
  await web.until('all jobs have run', async () => {
    const sent = new Set((await web.ask(0, 'GET', '/sent'))?.body);
    return jobs.every((to) => sent.has(to));
  });
});
