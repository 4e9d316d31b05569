import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { Redis } from 'ioredis';
import { systemClock } from '#base';
import { Client } from '#client';
import { type BackupStatus, Server, type WrittenOptions } from '#server';
import { eventually, FakeS3, freePort } from '#testing';

/** A storage and the nodes of one test. Each node has its own key, so that the storage can fail for one of them. */
export class Site {
  readonly s3: FakeS3;
  readonly folder: string = mkdtempSync(join(tmpdir(), 'dcache-backup-'));
  readonly #nodes: BackedNode[] = [];

  private constructor(s3: FakeS3) {
    this.s3 = s3;
  }

  static async open(t: TestContext): Promise<Site> {
    const site = new Site(await FakeS3.start());
    site.s3.pageKeys = 1_000;
    t.after(async () => {
      // The last uploads fail at once.
      site.s3.fault = () => 403;
      await Promise.all(site.#nodes.map((node) => node.stop()));
      await site.s3.stop();
      rmSync(site.folder, { recursive: true });
    });
    return site;
  }

  /** Resolves when the node is ready. Without `join`, it is a cluster of its own. */
  async start(id: string, options: WrittenOptions = {}, clockAheadMs = 0): Promise<BackedNode> {
    const node = await this.create(id, options, clockAheadMs);
    await node.start();
    return node;
  }

  async create(id: string, options: WrittenOptions = {}, clockAheadMs = 0): Promise<BackedNode> {
    const addr = `127.0.0.1:${await freePort()}`;
    const defaults = { id, addr, rpcPort: 0, resp: true, grpc: true, standalone: !options.join && !options.bootstrap };
    // No test waits for this takeover, however slow its machine is.
    const backup = { backup: this.s3.url('p'), backupIntervalMs: 50, backupTakeoverMs: 600_000 };
    const node = new BackedNode({ ...defaults, ...backup, ...options }, clockAheadMs);
    this.#nodes.push(node);
    return node;
  }

  /** Three voters in memory. */
  async cluster(name: string, options: WrittenOptions = {}): Promise<BackedNode[]> {
    const first = await this.start(`${name}1`, { ...options, bootstrap: true });
    const joining = [2, 3].map((at) => this.start(`${name}${at}`, { ...options, join: [first.addr] }));
    return [first, ...(await Promise.all(joining))];
  }

  /** Lets the storage refuse all requests of these nodes. */
  cutOff(...ids: string[]): void {
    this.s3.fault = ({ headers }) => (ids.some((id) => headers.authorization!.includes(`=${id}/`)) ? 403 : undefined);
  }

  count(folder: string): number {
    return [...this.s3.objects.keys()].filter((key) => key.startsWith(`p/${folder}/`)).length;
  }
}

/** A server with a backup in this process, and a Redis client of it. */
export class BackedNode {
  readonly server: Server;
  readonly id: string;
  readonly addr: string;
  readonly statuses: BackupStatus[] = [];
  redis!: Redis;
  log = '';
  readonly events: string[] = [];

  constructor(options: WrittenOptions, clockAheadMs: number) {
    const say = (_: object, message: string): void => {
      this.log += `${message}\n`;
    };
    this.id = options.id!;
    this.addr = options.addr!;
    this.server = new Server(options, {
      logger: { debug() {}, info: say, warn: say, error: say },
      ...(clockAheadMs !== 0 && { clock: { ...systemClock, wallMs: () => Date.now() + clockAheadMs } }),
      backup: {
        credentials: () => ({ accessKeyId: this.id, secretAccessKey: 'not checked' }),
        onStatus: (status) => this.statuses.push(status),
        onHandedOver: () => this.events.push('handed-over'),
        onResumed: () => this.events.push('resumed'),
        onWritesLost: () => this.events.push('writes-lost'),
      },
    });
  }

  async start(): Promise<void> {
    await this.server.start();
    await eventually(`${this.id} is ready`, () => this.server.isReady);
    const options = { enableReadyCheck: false, maxRetriesPerRequest: 0, retryStrategy: () => null };
    this.redis = new Redis(`redis://${this.server.rpcAddr}`, options).on('error', () => {});
  }

  get isHandedOver(): boolean {
    return this.events.includes('handed-over');
  }

  get leads(): boolean {
    return this.server.status().role === 'leader';
  }

  /** Resolves when another node leads. */
  async transferLeadership(): Promise<void> {
    await using client = new Client({ address: this.server.rpcAddr });
    await eventually('another node leads', async () => {
      if (this.leads) await client.admin.transferLeadership().catch(() => {});
      return !this.leads;
    });
  }

  /** Resolves when the backup has all that this leader has applied. */
  async saved(): Promise<void> {
    await eventually('the backup is complete', () => this.server.overview().backup?.ageMs === 0);
  }

  stop(): Promise<void> {
    this.redis?.disconnect();
    return this.server.stop();
  }
}
