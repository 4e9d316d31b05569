import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { freePort } from './free-port.mjs';

/** The environment variable names another build. */
const bin = process.env.PLATFORM_DCACHE ?? 'node_modules/dcache/lib/dcache-bin.js';
const env = { ...process.env, DCACHE_SECRET: 'a-secret-of-thirty-two-characters' };

/** The time that a cluster may need to remove a killed voter. Until then, one more fault can end its majority. */
const voterRemovalMs = 10_000;

async function until(what, holds) {
  for (const endMs = Date.now() + 90_000; !(await holds()); await sleep(100))
    if (Date.now() > endMs) throw new Error(`timed out waiting until ${what}`);
}

/** One container: `dcache run` and the application. */
class Instance {
  pending = new Set();
  /** Whether its end is intended. */
  mayEnd = false;
  /** Its own requests then fail with any Redis. */
  isKilled = false;
  killedAtMs;
  #child;
  #port;

  constructor(args, host, port, log) {
    const [program, ...rest] = [...host.enter, process.execPath, ...args];
    this.host = host;
    this.#port = port;
    this.#child = spawn(program, rest, { env, detached: true, stdio: ['ignore', 'ignore', 'pipe'] });
    createInterface(this.#child.stderr).on('line', (line) => log.push(`${new Date().toISOString()} ${port} ${line}\n`));
    this.exitCode = once(this.#child, 'exit').then(([code]) => code);
  }

  async get(path) {
    const response = await fetch(`http://${this.host.address}:${this.#port}/${path}`, {
      signal: AbortSignal.timeout(60_000),
    });
    if (!response.ok) throw new Error(await response.text());
    return response.json();
  }

  healthy() {
    return until('an instance is healthy', () => this.get('health').catch(() => false));
  }

  async stop() {
    this.mayEnd = true;
    this.#child.kill('SIGTERM');
    await until('an instance has exited', () => !this.#isRunning);
  }

  signal(name) {
    if (this.#isRunning) process.kill(-this.#child.pid, name);
  }

  get hasCrashed() {
    return !this.#isRunning && !this.mayEnd;
  }

  kill() {
    this.mayEnd = !this.hasCrashed;
    this.isKilled = true;
    this.killedAtMs ??= Date.now();
    this.signal('SIGKILL');
    return this.exitCode;
  }

  get #isRunning() {
    return this.#child.exitCode === null && this.#child.signalCode === null;
  }
}

/** A hosting platform: it starts instances, and sends ten requests a second to those that it routes to. */
export class Platform {
  log = [];
  #options;
  #directory = mkdtempSync(join(tmpdir(), 'dcache-platform-'));
  #ledger = join(this.#directory, 'ledger');
  #instances = [];
  #targets = [];
  #visits = [];
  #acknowledged = [];
  #errors = [];
  /** The pauses and partitions. */
  #outages = [];
  #locks = [];
  #longestMs = 0;
  #traffic;

  constructor(options) {
    this.#options = options;
  }

  /** With `exitCode`, the application exits at the end of its boot. Instances with the same `volume` reuse a disk. */
  async start({ exitCode, volume = this.#instances.length } = {}) {
    const { disks, handover, client, bootMs, network } = this.#options;
    const host = (await network?.addHost()) ?? { address: '127.0.0.1', enter: [] };
    await network?.addGateway(host);
    const port = await freePort();
    const flags = ['--backup', pathToFileURL(join(this.#directory, 'backup')).href];
    if (!handover) flags.push('--discovery', 'backup', ...(network ? [] : ['--listen', '127.0.0.1:0']));
    if (disks) flags.push('--data-dir', join(this.#directory, `data-${volume}`));
    const settings = JSON.stringify({ address: host.address, port, ledger: this.#ledger, client, bootMs, exitCode });
    const command = [process.execPath, 'application.mjs', settings];
    this.#instances.push(new Instance([bin, 'run', '--quiet', ...flags, '--', ...command], host, port, this.log));
    this.#instances.at(-1).mayEnd = exitCode !== undefined;
    return this.#instances.at(-1);
  }

  /** Moves the traffic to these instances when they are healthy, and drains the others. */
  async route(...instances) {
    await Promise.all(instances.map((instance) => instance.healthy()));
    const earlier = this.#targets;
    this.#targets = instances;
    await Promise.all(earlier.flatMap(({ pending }) => [...pending]));
    this.#traffic ??= setInterval(() => this.#visit(), 100);
    await this.served(10);
  }

  /** Drops all packets between this instance and the others for a time. Requests and the backup still reach it. */
  async partition({ host }, ms) {
    const { network } = this.#options;
    if (!network) throw new Error('a partition needs --hosts');
    const hosts = this.#instances.map((instance) => instance.host);
    const startMs = Date.now();
    for (const other of hosts) await Promise.all([network.cut(host, other), network.cut(other, host)]);
    await sleep(ms);
    await network.heal(hosts);
    this.#outages.push({ startMs, endMs: Date.now() });
  }

  async pause(instance, ms) {
    const startMs = Date.now();
    instance.signal('SIGSTOP');
    await sleep(ms);
    instance.signal('SIGCONT');
    this.#outages.push({ paused: instance, startMs, endMs: Date.now() });
  }

  /** Resolves when a request succeeds that is sent after this many others. */
  served(count) {
    const from = this.#visits.length + count;
    return until('requests succeed', () => this.#acknowledged.some((n) => n >= from));
  }

  /** Ends the traffic, and compares the data with what was acknowledged. */
  async result() {
    await this.served(20);
    clearInterval(this.#traffic);
    await Promise.all(this.#visits);
    for (let tries = 1; ; tries++) {
      await sleep(1_000);
      const { keys, sessions, active } = await this.#targets[0].get('state');
      const runs = [...readFileSync(this.#ledger, 'utf8').trim().split('\n'), ...active];
      const lost = this.#acknowledged.filter(
        (n) => !sessions.includes(`session:${n}`) || !runs.includes(`${n}`),
      ).length;
      const twice = runs.length - new Set(runs).size;
      // A job that is just finishing is both active and in the ledger.
      if ((lost > 0 && tries < 30) || (twice > 0 && tries < 5)) continue;
      const doubleLocks = this.#locks.length - new Set(this.#locks).size;
      const ended = this.#instances.filter(({ hasCrashed }) => hasCrashed).length;
      return {
        doubleLocks,
        ended,
        requests: this.#visits.length,
        errors: this.#errors.map((error) => ({ ...error, isUnknownAfterRestore: this.#isUnknownAfterRestore(error) })),
        longestMs: this.#longestMs,
        keys,
        lost,
        twice,
      };
    }
  }

  async close() {
    clearInterval(this.#traffic);
    await Promise.all(this.#instances.map((instance) => instance.kill()));
    rmSync(this.#directory, { recursive: true, force: true, maxRetries: 5 });
  }

  /**
   * Whether a request got `UNKNOWN` because a second fault ended the majority while it ran, and the cluster was then restored from
   * the backup. A node needs a moment to notice the fault, and cannot while it is paused. Later requests must wait, and then succeed.
   */
  #isUnknownAfterRestore({ message, target, startMs, endMs }) {
    const kills = this.#instances.flatMap(({ killedAtMs: atMs }) => (atMs ? { startMs: atMs, endMs: atMs } : []));
    const failovers = this.log
      .filter((line) => line.includes('failing over'))
      .map((line) => Date.parse(line.split(' ')[0]));
    const explains = (fault) =>
      startMs - 1_000 <= (fault.paused === target ? fault.endMs : fault.startMs) &&
      kills.some(
        (kill) => kill.endMs < fault.startMs && this.#undisturbedMs(kill.endMs, fault.startMs) < voterRemovalMs,
      ) &&
      failovers.some((atMs) => fault.startMs <= atMs && atMs <= endMs);
    return message.startsWith('UNKNOWN') && [...kills, ...this.#outages].some(explains);
  }

  /** The part of this period without a pause or a partition. */
  #undisturbedMs(fromMs, toMs) {
    const within = this.#outages.filter(({ startMs, endMs }) => fromMs <= startMs && endMs <= toMs);
    return within.reduce((leftMs, { startMs, endMs }) => leftMs - (endMs - startMs), toMs - fromMs);
  }

  #visit() {
    const n = this.#visits.length;
    const target = this.#targets[n % this.#targets.length];
    const startMs = Date.now();
    const succeed = ({ hasLock }) => {
      if (hasLock) this.#locks.push(Math.floor(n / 10));
      this.#acknowledged.push(n);
      this.#longestMs = Math.max(this.#longestMs, Date.now() - startMs);
    };
    const fail = ({ message }) => {
      if (target.isKilled) return;
      this.#errors.push({ message, target, startMs, endMs: Date.now() });
      this.#longestMs = Math.max(this.#longestMs, Date.now() - startMs);
    };
    const visit = target
      .get(`visit/${n}`)
      .then(succeed, fail)
      .finally(() => target.pending.delete(visit));
    target.pending.add(visit);
    this.#visits.push(visit);
  }
}
