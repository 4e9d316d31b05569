import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { Redis } from 'ioredis';
import { parseAllDocuments } from 'yaml';
import { eventually, freePort, onlyInFullRun } from '#testing';
import { dcacheBin } from '../support/harness.ts';
import { chart, helm, noHelm, objectsOf } from './helm.ts';

const manifest = fileURLToPath(new URL('../../../deploy/kubernetes/dcache.yaml', import.meta.url));
const token = 'Zc8q1rX0nT5yQ2wE';

/** Runs the StatefulSet of the manifest on this machine. Each pod is a process with a loopback address of its own. */
class StatefulSet {
  readonly folder: string = mkdtempSync(join(tmpdir(), 'dcache-pods-'));
  readonly #policy: string;
  readonly #replicas: number;
  #shell: string[];
  readonly #serfPort: number;
  readonly #rpcPort: number;
  readonly redisPort: number;
  #addresses: readonly string[] = [];
  /** By their numbers. */
  #pods: { readonly child: ChildProcess; readonly gone: Promise<unknown>; log: string }[] = [];

  constructor(text: string, tokens: string, [serfPort, rpcPort, redisPort]: readonly [number, number, number]) {
    const documents = parseAllDocuments(text).map((document) => document.toJS());
    const { spec } = documents.find(({ kind }) => kind === 'StatefulSet');
    const [container] = spec.template.spec.containers;
    this.#policy = spec.podManagementPolicy ?? 'OrderedReady';
    this.#replicas = spec.replicas;
    this.#shell = [...container.command, ...container.args];
    this.#serfPort = serfPort;
    this.#rpcPort = rpcPort;
    this.redisPort = redisPort;
    writeFileSync(join(this.folder, 'dcache'), `#!/bin/sh\nexec '${process.execPath}' '${dcacheBin}' "$@"\n`, {
      mode: 0o755,
    });
    writeFileSync(join(this.folder, 'tokens'), tokens);
  }

  /**
   * Starts the pods in the order of the pod management policy, in the network 127.`net`.0.0. Waits until all are ready.
   */
  async start(net: number): Promise<void> {
    const addresses = Array.from({ length: this.#replicas }, (_, i) => `127.${net}.0.${i + 1}`);
    this.#addresses = addresses;
    for (const [i, address] of addresses.entries()) {
      this.#startPod(i);
      if (this.#policy === 'OrderedReady') await this.#isReady(address);
    }
    for (const address of addresses) await this.#isReady(address);
  }

  /** Changes the command of the pods that start from now on. */
  update(from: string, to: string): void {
    this.#shell = this.#shell.map((part) => part.replace(from, to));
  }

  /** Resolves when the pod has ended. */
  signal(pod: number, name: NodeJS.Signals): Promise<unknown> {
    this.#pods[pod]!.child.kill(name);
    return this.#pods[pod]!.gone;
  }

  async restart(pod: number): Promise<void> {
    this.#startPod(pod);
    await this.#isReady(this.#addresses[pod]!);
  }

  logOf(pod: number): string {
    return this.#pods[pod]!.log;
  }

  #startPod(pod: number): void {
    const [name, address, peers] = [`dcache-${pod}`, this.#addresses[pod]!, this.#addresses];
    const [shell, ...args] = this.#shell;
    const data = join(this.folder, name);
    mkdirSync(data, { recursive: true });
    // Replaces what Kubernetes provides to a pod: volume, secret, DNS names, and the ports, which must be free on this
    // machine.
    const script = args
      .pop()!
      .replace('--data-dir /data', `--data-dir ${data}`)
      .replace('/etc/dcache/tokens', join(this.folder, 'tokens'))
      .replace(/[\w-]+-peers:9000/, peers.map((peer) => `${peer}:${this.#serfPort}`).join(','))
      .replace('"$any:9000"', `${address}:${this.#serfPort}`)
      .replace('--redis-port 6379', `--redis-port ${this.redisPort}`)
      .replace('--drain 10s', '--drain 0')
      .replace('--rpc-port 9200', `--rpc-port ${this.#rpcPort}`);
    const env = {
      PATH: `${this.folder}:${process.env['PATH']}`,
      POD_NAME: name,
      POD_IP: address,
      DCACHE_ENCRYPT: Buffer.alloc(32, 7).toString('base64'),
    };
    const child = spawn(shell!, [...args, script], { env, stdio: 'pipe' });
    const started = { child, gone: new Promise((resolve) => child.once('close', resolve)), log: '' };
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (started.log += text));
    this.#pods[pod] = started;
  }

  #isReady(address: string): Promise<unknown> {
    return eventually(
      `${address} is ready`,
      async () => (await fetch(`http://${address}:${this.#rpcPort}/-/ready`)).status === 200,
    );
  }

  /** Sends a request to a pod, with the token. */
  ask(address: string, path: string, method = 'GET', body?: string, bearer = token): Promise<Response> {
    return fetch(`http://${address}:${this.#rpcPort}${path}`, {
      method,
      headers: { authorization: `Bearer ${bearer}`, connection: 'close' },
      ...(body === undefined ? {} : { body }),
    });
  }

  async killAll(): Promise<void> {
    const pods = this.#pods;
    this.#pods = [];
    for (const { child } of pods) child.kill('SIGKILL');
    await Promise.all(pods.map(({ gone }) => gone));
  }

  async destroy(): Promise<void> {
    await this.killAll();
    rmSync(this.folder, { recursive: true });
  }
}

const freePorts = async () => [await freePort(), await freePort(), await freePort()] as const;
const notLinux = process.platform !== 'linux' && 'only Linux has all of 127.0.0.0/8';

test('the pods of the manifest found one cluster, and keep its data when all restart with other addresses', {
  skip: notLinux,
}, async () => {
  const set = new StatefulSet(readFileSync(manifest, 'utf8'), `${token}\n`, await freePorts());
  try {
    await set.start(41);
    const written = await set.ask('127.41.0.2', '/hello', 'POST', 'this is the value');
    assert.equal(written.status, 200, await written.text());
    const servers = (await (await set.ask('127.41.0.3', '/-/servers')).json()) as { id: string }[];
    assert.deepEqual(servers.map(({ id }) => id).sort(), ['dcache-0', 'dcache-1', 'dcache-2']);

    await set.killAll();
    await set.start(42);
    for (const address of ['127.42.0.1', '127.42.0.2', '127.42.0.3'])
      assert.equal(await (await set.ask(address, '/hello')).text(), 'this is the value');
  } finally {
    await set.destroy();
  }
});

test('the pods of the chart without disks serve Redis clients with the generated password', {
  skip: onlyInFullRun || notLinux || noHelm,
}, async () => {
  const text = helm('template', 'shop', chart, '--set', 'persistence.enabled=false');
  const { data } = objectsOf(text).find(({ kind }) => kind === 'Secret')!;
  const [tokens, password] = ['tokens', 'redis-password'].map((key) => atob(data[key]));
  const set = new StatefulSet(text, tokens!, await freePorts());
  const clients: Redis[] = [];
  try {
    await set.start(43);
    for (const pod of [1, 2, 3]) clients.push(new Redis(set.redisPort, `127.43.0.${pod}`, { password: password! }));
    for (const [at, client] of clients.entries()) assert.equal(await client.incr('visits'), at + 1);
    assert.deepEqual(await clients[0]!.config('GET', 'eviction'), ['eviction', 'volatile']);
    assert.equal((await set.ask('127.43.0.1', '/-/metrics')).status, 401);
    assert.equal(
      (await set.ask('127.43.0.1', '/-/metrics', 'GET', undefined, atob(data['metrics-token']))).status,
      200,
    );
  } finally {
    for (const client of clients) client.disconnect();
    await set.destroy();
  }
});

test('an update of the chart waits for a pod that is down, and applies maxBytes when the pods can hold it', {
  skip: onlyInFullRun || notLinux || noHelm,
}, async (t) => {
  const set = new StatefulSet(helm('template', 'shop', chart), `${token}\n`, await freePorts());
  t.after(() => set.destroy());
  await set.start(44);
  const client = new Redis(set.redisPort, '127.44.0.2', { password: token }).on('error', () => {});
  t.after(() => client.disconnect());
  const limitMiB = async (): Promise<number> =>
    Number(((await client.config('GET', 'maxmemory')) as string[])[1]) / 2 ** 20;

  await set.signal(0, 'SIGKILL');
  set.update('--max-bytes 1gb', '--max-bytes 256mb');
  const stopped = set.signal(2, 'SIGTERM');
  await eventually('pod 2 waits', () => set.logOf(2).includes('delaying shutdown'));
  await eventually('the cluster takes a write', () => client.set('during', 'the update').then(Boolean, () => false));
  await set.restart(0);
  await stopped;
  await eventually('the lower limit applies', async () => (await limitMiB()) === 256);
  await set.restart(2);

  set.update('--max-bytes 256mb', '--max-bytes 512mb');
  for (const pod of [2, 1, 0]) {
    assert.equal(await limitMiB(), 256);
    await set.signal(pod, 'SIGTERM');
    await set.restart(pod);
  }
  await eventually('the higher limit applies', async () => (await limitMiB()) === 512);
});
