import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { mkdirSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { forceIoThreads } from '#testing';
import type { Host } from './network.ts';

forceIoThreads();

const application = fileURLToPath(new URL('./application.ts', import.meta.url));
const wallClock = new URL('./wall-clock.ts', import.meta.url).href;
const hungDisk = fileURLToPath(new URL('./hung-disk.cts', import.meta.url));
const rpcPort = 9200;
const serfPort = 9000;
const applicationPort = 9300;
const diskBytes = 400 * 1_048_576;

/** The part of a node's status that these tests use. */
export interface NodeStatus {
  readonly role: string;
  readonly leader?: string;
  readonly isReady: boolean;
  readonly isDiskFull: boolean;
  readonly appliedIndex: number;
  readonly stateHash: string;
  readonly servers: readonly { readonly id: string; readonly voteStatus: string }[];
}

/** A host with its own disk. A node may run on it. */
export class Machine {
  readonly name: string;
  readonly host: Host;
  /** Undefined for a cluster in memory. */
  readonly #disk: string | undefined;
  #child: ChildProcess | undefined;
  #exited: Promise<void> = Promise.resolve();
  #isMeantToEnd = false;
  #output = '';
  #aheadMs = 0;
  /** The node is about to stop. Clients use other nodes meanwhile, as a load balancer would make them do. */
  isClosing = false;
  /** Called with the last output if the process ends unexpectedly. */
  onFailure: (message: string) => void = () => {};

  /** If `disks` is given, the node's log is on a disk that is mounted in that folder. */
  constructor(name: string, host: Host, disks: string | undefined) {
    this.name = name;
    this.host = host;
    this.#disk = disks === undefined ? undefined : join(disks, name);
    if (this.#disk === undefined) return;
    mkdirSync(this.#disk);
    this.#mount(diskBytes);
  }

  /** The address for clients and other nodes. */
  get rpcAddress(): string {
    return `${this.host.address}:${rpcPort}`;
  }

  get applicationAddress(): string {
    return `${this.host.address}:${applicationPort}`;
  }

  get serfAddress(): string {
    return `${this.host.address}:${serfPort}`;
  }

  get isRunning(): boolean {
    return this.#child !== undefined;
  }

  start(...flags: readonly string[]): void {
    if (this.#child !== undefined) throw new Error(`${this.name} runs already`);
    const [program, ...enter] = this.host.enter;
    const storage = this.#disk === undefined ? [] : ['--in-memory=false', '--data-dir', join(this.#disk, 'data')];
    const child = spawn(
      program!,
      [
        ...[...enter, process.execPath, '--max-old-space-size=512', '--import', wallClock],
        ...[application, '--id', this.name, '--insecure'],
        ...['--addr', this.serfAddress, '--rpc-port', String(rpcPort), '--http', '--grpc', '--resp'],
        // Requests time out early, and nodes that were disconnected need snapshots.
        ...['--request-timeout', '2s', '--trailing-entries', '500', ...storage, ...flags],
      ],
      {
        stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
        env: {
          ...process.env,
          CHAOS_NODE: this.rpcAddress,
          CHAOS_APPLICATION_PORT: String(applicationPort),
          CHAOS_CLOCK_AHEAD_MS: String(this.#aheadMs),
          ...(this.#disk && {
            CHAOS_HANG_FILE: `${this.#disk}.hangs`,
            NODE_OPTIONS: `--require ${JSON.stringify(hungDisk)}`,
          }),
        },
      },
    );
    this.#child = child;
    this.#isMeantToEnd = false;
    this.#output = '';
    child.stderr!.setEncoding('utf8').on('data', (text: string) => {
      this.#output = (this.#output + text).slice(-4_000);
    });
    this.#exited = new Promise((resolve) => {
      child.once('close', (code, signal) => {
        this.#child = undefined;
        if (!this.#isMeantToEnd) this.onFailure(`${this.name} ended by itself (${signal ?? code}):\n${this.#output}`);
        resolve();
      });
    });
  }

  signal(signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#child?.kill(signal);
  }

  /** Sets the wall clock ahead of the real time, or behind it. This also applies after a restart of the node. */
  setClock(aheadMs: number): void {
    this.#aheadMs = aheadMs;
    this.#child?.send({ aheadMs });
  }

  /** Ends the node with `kill -9`. */
  kill(): Promise<void> {
    return this.#end('SIGKILL');
  }

  /** Asks the node to stop, and waits until it has ended. */
  async stop(): Promise<void> {
    this.isClosing = true;
    await this.#end('SIGTERM');
    this.isClosing = false;
  }

  async status(): Promise<NodeStatus> {
    const answer = await fetch(`http://${this.rpcAddress}/-/status`, { signal: AbortSignal.timeout(2_000) });
    return (await answer.json()) as NodeStatus;
  }

  /** Fills the disk: reduces its size to the space in use. */
  fill(): void {
    const { blocks, bfree, bsize } = statfsSync(this.#disk!);
    this.#mount((blocks - bfree) * bsize, 'remount');
  }

  /** Gives the disk its original size again. */
  empty(): void {
    this.#mount(diskBytes, 'remount');
  }

  /** Lets all syncs of the log wait, or ends this. */
  setHanging(isHanging: boolean): void {
    if (isHanging) writeFileSync(`${this.#disk}.hangs`, '');
    else rmSync(`${this.#disk}.hangs`);
  }

  /** Deletes the data of the node. */
  wipe(): void {
    if (this.#disk !== undefined) rmSync(join(this.#disk, 'data'), { recursive: true, force: true });
  }

  #end(signal: NodeJS.Signals): Promise<void> {
    this.#isMeantToEnd = true;
    this.#child?.kill(signal);
    return this.#exited;
  }

  #mount(bytes: number, ...more: readonly string[]): void {
    const options = [`size=${bytes}`, ...more].join();
    execFileSync('mount', ['-t', 'tmpfs', '-o', options, 'tmpfs', this.#disk!], {
      stdio: ['ignore', 'ignore', 'inherit'],
    });
  }
}
