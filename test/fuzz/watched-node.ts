import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Client } from '#client';
import { Store } from '#store';
import { eventually } from '#testing';
import { Node } from '../integration/support/harness.ts';
import { Finding } from './finding.ts';

export interface NodeLimits {
  readonly maxValueBytes: number;
  /** The node is ended if one step takes more CPU time, or the process more memory, than this. */
  readonly maxStepCpuMs: number;
  readonly maxMemoryBytes: number;
}

/** A node that neither answers nor works for this time has lost a request. It is long enough for a busy machine. */
const maxSilenceMs = 300_000;
/** The bytes of a saved snapshot before those of the store. */
const snapshotHeaderBytes = 8;

/** A node in its own process, and what Linux reports about it. */
export class WatchedNode {
  readonly #node: Node;
  readonly #client: Client;
  readonly #limits: NodeLimits;
  /** The folder for the reports of `block-probe.ts`. */
  readonly #folder: string;
  readonly #timer = setInterval(() => this.#watch(), 50);
  #stepStart = { cpuMs: 0, watches: 0 };
  #verdict: Finding | undefined;

  private constructor(node: Node, limits: NodeLimits, folder: string) {
    this.#node = node;
    this.#limits = limits;
    this.#folder = folder;
    this.#client = new Client({ address: `127.0.0.1:${node.rpcPort}`, timeoutMs: maxSilenceMs });
  }

  /** `program` is the file of the command `dcache`. */
  static async start(program: string | undefined, limits: NodeLimits): Promise<WatchedNode> {
    const flags = ['--grpc', '--resp', '--standalone', '--request-timeout', '10m', '--log-level', 'error'];
    flags.push('--max-value-bytes', String(limits.maxValueBytes));
    const node = await Node.create('fuzzed', [...flags, '--trailing-entries', '100']);
    node.bin = program ?? node.bin;
    const folder = mkdtempSync(join(tmpdir(), 'dcache-fuzz-'));
    const probe = new URL('./block-probe.ts', import.meta.url);
    probe.searchParams.set('file', join(folder, 'blocks'));
    node.execArgv = ['--import', probe.href];
    node.start();
    try {
      await eventually('the node is ready', async () => (await node.status()).isReady);
    } catch (error) {
      await node.kill();
      rmSync(folder, { recursive: true });
      throw error;
    }
    return new WatchedNode(node, limits, folder);
  }

  get port(): number {
    return this.#node.rpcPort;
  }

  /** The CPU time of the main thread. It does not depend on other processes, or on threads that compile. */
  get cpuMs(): number {
    return Number(this.#read('schedstat').split(' ', 1)[0]) / 1e6;
  }

  get memoryBytes(): number {
    return this.#statusBytes('VmRSS');
  }

  /** The highest `memoryBytes` since `resetPeak`. */
  get peakBytes(): number {
    return this.#statusBytes('VmHWM');
  }

  /** The CPU time of the longest turn of the event loop since the last call. Short turns count as 0. */
  takeLongestBlockMs(): number {
    const file = join(this.#folder, 'blocks');
    const lines = readFileSync(file, { encoding: 'latin1', flag: 'a+' }).split('\n');
    writeFileSync(file, '');
    return Math.max(...lines.map(Number));
  }

  /** Resolves when the node has ended, or has served two requests with nearly no work between them. */
  async idle(): Promise<void> {
    const ask = (): Promise<unknown> => this.#client.admin.status().catch(() => {});
    for (let beforeMs = Number.NEGATIVE_INFINITY; this.#node.isRunning && this.cpuMs - beforeMs > 15; await ask()) {
      beforeMs = this.cpuMs;
      await new Promise((resolve) => setTimeout(resolve, 60));
    }
  }

  resetPeak(): void {
    writeFileSync(`/proc/${this.#node.pid}/clear_refs`, '5');
  }

  beginStep(): void {
    this.#stepStart = { cpuMs: this.cpuMs, watches: 0 };
  }

  /** Throws a `Finding` if the node has ended, or has logged an error. */
  check(): void {
    if (this.#verdict) throw this.#verdict;
    const output = this.#node.output.slice(0, 1_500);
    if (!this.#node.isRunning) throw new Finding('node ended', output);
    if (output !== '') throw new Finding('error in the log', output);
  }

  /** Resolves when the process has ended, or after a second. */
  async settle(): Promise<void> {
    await Promise.race([this.#node.exited(), new Promise((resolve) => setTimeout(resolve, 1_000))]);
  }

  /** Throws a `Finding` unless a snapshot restores to the state of the node. */
  async checkSnapshot(): Promise<void> {
    for (;;) {
      const before = await this.#client.admin.status();
      const chunks: Uint8Array[] = [];
      for await (const chunk of this.#client.admin.saveSnapshot()) chunks.push(chunk);
      const { stateHash } = await this.#client.admin.status();
      // The node also writes entries of its own.
      if (stateHash !== before.stateHash) continue;
      const store = new Store();
      try {
        // The store opens a snapshot with such damage, but no command may cause it.
        const restorer = store.restore(({ kind, key }) => {
          throw new Error(`${kind}, for a key of ${key.length} bytes`);
        });
        restorer.write(Buffer.concat(chunks).subarray(snapshotHeaderBytes));
        restorer.finish();
      } catch (error) {
        throw new Finding('snapshot', `it cannot be restored: ${(error as Error).message}`);
      }
      if (stateHash.startsWith(store.stateHash())) return;
      throw new Finding('snapshot', `the state has the hash ${stateHash}, and the restored one ${store.stateHash()}`);
    }
  }

  async stop(): Promise<void> {
    clearInterval(this.#timer);
    await Promise.all([this.#node.kill(), this.#client.close()]);
    rmSync(this.#folder, { recursive: true, force: true });
  }

  #watch(): void {
    const { maxMemoryBytes, maxStepCpuMs } = this.#limits;
    if (this.memoryBytes > maxMemoryBytes) this.#end('memory', `the node takes more than ${maxMemoryBytes} bytes`);
    if (this.cpuMs - this.#stepStart.cpuMs > maxStepCpuMs)
      this.#end('time', `more than ${maxStepCpuMs} ms of CPU time`);
    if (50 * ++this.#stepStart.watches > maxSilenceMs) this.#end('no reply', `none within ${maxSilenceMs} ms`);
  }

  #end(check: Finding['check'], message: string): void {
    this.#verdict ??= new Finding(check, message);
    this.#node.signal('SIGKILL');
  }

  #statusBytes(name: string): number {
    return 1_024 * Number.parseInt(this.#read('status').split(`${name}:`)[1] ?? '0', 10);
  }

  /** Empty if the process has ended. */
  #read(file: string): string {
    try {
      return readFileSync(`/proc/${this.#node.pid}/${file}`, 'latin1');
    } catch {
      return '';
    }
  }
}
