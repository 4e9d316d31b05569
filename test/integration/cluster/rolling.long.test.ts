import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { Agent, request } from 'node:http';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { credentials, Client as GrpcClient, Metadata } from '@grpc/grpc-js';
import { eventually } from '#testing';
import { Cluster, type Node } from '../support/harness.ts';

/** The Python that has the package python3-grpcio from Debian. */
const python3 = '/usr/bin/python3';
const hasPython = spawnSync(python3, ['-c', 'import grpc']).status === 0;
if (!hasPython && process.env['DCACHE_CI'])
  throw new Error('grpc for Python is not installed; on Debian: apt-get install python3-grpcio');

// test/integration -> test/integration
const pythonLoad = fileURLToPath(new URL('./rolling-load.py', import.meta.url));

/** Clients that use the cluster continuously. */
interface Load {
  /** The number of successful requests. */
  readonly count: () => number;
  /** Stops the clients. Returns the errors. */
  readonly stop: () => Promise<readonly string[]>;
}

const same = (bytes: Buffer): Buffer => bytes;

/** A usual gRPC configuration for several servers: round robin, and retries after UNAVAILABLE. */
const serviceConfig = JSON.stringify({
  loadBalancingConfig: [{ round_robin: {} }],
  methodConfig: [
    {
      name: [{}],
      retryPolicy: {
        maxAttempts: 5,
        initialBackoff: '0.05s',
        maxBackoff: '1s',
        backoffMultiplier: 2,
        retryableStatusCodes: ['UNAVAILABLE'],
      },
    },
  ],
});

function loop(workers: number, step: (worker: number) => Promise<void>): Load {
  let count = 0;
  let isDone = false;
  const errors: string[] = [];
  const work = async (worker: number): Promise<void> => {
    while (!isDone)
      await step(worker).then(
        () => void count++,
        (error: Error) => void errors.push(error.message),
      );
  };
  const all = Promise.all(Array.from({ length: workers }, (_, worker) => work(worker)));
  return {
    count: () => count,
    stop: async () => {
      isDone = true;
      await all;
      return errors;
    },
  };
}

function grpcJs(nodes: readonly Node[]): Load {
  const target = `ipv4:${nodes.map(({ rpcPort }) => `127.0.0.1:${rpcPort}`).join(',')}`;
  const client = new GrpcClient(target, credentials.createInsecure(), { 'grpc.service_config': serviceConfig });
  const call = (path: string, message: Buffer): Promise<void> =>
    new Promise((resolve, reject) => {
      const options = { deadline: Date.now() + 20_000 };
      client.makeUnaryRequest(path, same, same, message, new Metadata(), options, (error) =>
        error ? reject(error) : resolve(),
      );
    });
  const load = loop(8, async (worker) => {
    await call('/pb.Cache/Set', Buffer.from(`\n\x03js${worker}\x12\x01v`));
    await call('/pb.Cache/Get', Buffer.from(`\n\x03js${worker}`));
  });
  return { count: load.count, stop: () => load.stop().finally(() => client.close()) };
}

function python(nodes: readonly Node[]): Load {
  const child = spawn(python3, [pythonLoad, nodes.map(({ rpcPort }) => `127.0.0.1:${rpcPort}`).join(',')], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  let said = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    said += text;
  });
  const ended = new Promise((resolve) => child.once('close', resolve));
  const last = (): { count: number; errors: string[] } =>
    JSON.parse(said.trimEnd().split('\n').at(-1) || '{"count":0}') as { count: number; errors: string[] };
  return {
    count: () => (said.endsWith('\n') ? last().count : 0),
    stop: async () => {
      child.stdin.end();
      await ended;
      return last().errors;
    },
  };
}

/**
 * Uses persistent connections. If a node refuses the connection, it tries the next one. Other errors are not retried.
 */
function http(nodes: readonly Node[]): Load {
  const agent = new Agent({ keepAlive: true, maxSockets: 4 });
  const put = (port: number, key: string): Promise<void> =>
    new Promise((resolve, reject) => {
      const call = request({ host: '127.0.0.1', port, method: 'PUT', path: `/${key}`, agent }, (response) => {
        response.resume().on('end', () => {
          if (response.statusCode === 200) resolve();
          else reject(new Error(`HTTP ${response.statusCode} ${response.headers['dcache-error']}`));
        });
      });
      call.on('error', reject);
      call.end('v');
    });
  const at = new Map<number, number>();
  const load = loop(8, async (worker) => {
    for (let tries = 0; ; tries++) {
      const { rpcPort } = nodes[(at.get(worker) ?? worker) % nodes.length]!;
      try {
        return await put(rpcPort, `http${worker}`);
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'ECONNREFUSED' || tries > nodes.length) throw error;
        at.set(worker, (at.get(worker) ?? worker) + 1);
      }
    }
  });
  return { count: load.count, stop: () => load.stop().finally(() => agent.destroy()) };
}

test('no request fails during a rolling restart, even if each restarted node is the leader', async (t) => {
  if (!hasPython) t.diagnostic('grpc for Python is not installed: without its client');
  const cluster = await Cluster.start(3);
  const loads = { grpcJs: grpcJs(cluster.nodes), http: http(cluster.nodes) } as Record<string, Load>;
  if (hasPython) loads['python'] = python(cluster.nodes);
  const goOn = async (): Promise<void> => {
    const before = Object.values(loads).map(({ count }) => count());
    await eventually('every client gets on', () =>
      Object.values(loads).every(({ count }, i) => count() >= before[i]! + 200),
    );
  };
  try {
    await goOn();
    for (let round = 0; round < 2; round++) {
      const leader = await cluster.leader();
      assert.equal(await leader.stop(), 0);
      await goOn();
      leader.start('--join', cluster.nodes.find((node) => node !== leader)!.serfAddress);
      await cluster.formed(3);
      await goOn();
    }
    for (const [name, { stop }] of Object.entries(loads)) assert.deepEqual(await stop(), [], name);
  } finally {
    await Promise.all(Object.values(loads).map(({ stop }) => stop()));
    await cluster.destroy();
  }
});
