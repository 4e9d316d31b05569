import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type S3Server, s3Env } from './fake-s3.ts';
import { freePort } from './free-port.ts';
import { eventually } from './until.ts';

/** The variables that name the programs `minio` and `weed`. Tests skip a server whose variable is not set. */
export type S3Program = 'MINIO_SERVER' | 'SEAWEEDFS_SERVER';

const { AWS_ACCESS_KEY_ID: accessKey, AWS_SECRET_ACCESS_KEY: secretKey } = s3Env;

/** Starts a real S3 server with the bucket `bucket`. It listens on the loopback, and its reports and update checks are off. */
export async function startRealS3(program: S3Program): Promise<S3Server> {
  const folder = mkdtempSync(join(tmpdir(), 'dcache-s3-'));
  const port = await freePort();
  const endpoint = `http://127.0.0.1:${port}`;
  const { args, isReady } = await (program === 'MINIO_SERVER' ? minio : seaweedfs)(folder, port);
  const env = { HOME: folder, MINIO_ROOT_USER: accessKey, MINIO_ROOT_PASSWORD: secretKey };
  const child = spawn(process.env[program]!, args, {
    env: { ...env, MINIO_BROWSER: 'off', MINIO_UPDATE: 'off' },
    cwd: folder,
    stdio: 'ignore',
  });
  const ended = once(child, 'exit');
  const stop = async (): Promise<void> => {
    child.kill('SIGKILL');
    await ended;
    rmSync(folder, { recursive: true, force: true });
  };
  await eventually(`${program} serves`, () => isReady().catch(() => false), 90_000).catch(async (error) => {
    await stop();
    throw error;
  });
  return { url: (prefix) => `s3://bucket/${prefix}?endpoint=${endpoint}`, stop };
}

interface Launch {
  readonly args: readonly string[];
  isReady(): Promise<boolean>;
}

async function succeeds(port: number, path: string, init?: RequestInit): Promise<boolean> {
  const response = await fetch(`http://127.0.0.1:${port}${path}`, init);
  await response.arrayBuffer();
  return response.ok;
}

/** A folder in its data is a bucket. */
async function minio(folder: string, port: number): Promise<Launch> {
  mkdirSync(join(folder, 'data/bucket'), { recursive: true });
  const args = ['server', '--quiet', '--address', `127.0.0.1:${port}`, 'data'];
  return { args, isReady: () => succeeds(port, '/minio/health/cluster') };
}

/** A folder in `/buckets` of its filer is a bucket. */
async function seaweedfs(folder: string, port: number): Promise<Launch> {
  const identity = { name: 'test', credentials: [{ accessKey, secretKey }], actions: ['Admin'] };
  writeFileSync(join(folder, 's3.json'), JSON.stringify({ identities: [identity] }));
  const filer = await freePort();
  const args = ['server', '-ip=127.0.0.1', '-ip.bind=127.0.0.1', '-dir=.', '-master.telemetry=false'];
  args.push('-master.volumeSizeLimitMB=256', '-volume.max=32', '-master.raftHashicorp', '-master.electionTimeout=1s');
  args.push('-s3', '-s3.config=s3.json', `-s3.port=${port}`, '-s3.port.iceberg=0', `-filer.port=${filer}`);
  for (const name of [
    'master.port',
    'volume.port',
    ...['master', 'volume', 'filer', 's3'].map((one) => `${one}.port.grpc`),
  ])
    args.push(`-${name}=${await freePort()}`);
  const write = { method: 'PUT', body: 'ready' };
  const isReady = async () => (await succeeds(port, '/status')) && succeeds(filer, '/buckets/bucket/ready', write);
  return { args, isReady };
}
