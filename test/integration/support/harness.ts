import { type ChildProcess, spawn } from 'node:child_process';
import { Agent, type IncomingHttpHeaders, request } from 'node:http';
import { clientBin, dcacheBin, eventually, forceIoThreads, freePort, isFullRun } from '#testing';

forceIoThreads();
// Also if a file runs without `npm test`.
process.env['OVERWRITE_REUSED_MEMORY'] ??= '1';

// The tests run more nodes than the machine has cores, so a healthy leader can be silent for longer than in production.
process.env['RAFT_TEST_TIMEOUT_SCALE'] ??= '2';

export { clientBin, dcacheBin };

export interface Answer {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
  readonly text: string;
}

const agent = new Agent({ keepAlive: false });

/** Sends an HTTP request on a new connection. Rejects if the server is unreachable or closes the connection. */
export function http(
  port: number,
  method: string,
  path: string,
  options: { body?: string | Buffer; headers?: Record<string, string>; timeoutMs?: number } = {},
): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const call = request(
      { host: '127.0.0.1', port, method, path, headers: options.headers, agent, timeout: options.timeoutMs ?? 15_000 },
      (response) => {
        const parts: Buffer[] = [];
        response.on('data', (part: Buffer) => parts.push(part));
        response.on('error', reject);
        response.on('end', () => {
          const body = Buffer.concat(parts);
          resolve({ status: response.statusCode ?? 0, headers: response.headers, body, text: body.toString() });
        });
      },
    );
    call.on('error', reject);
    call.on('timeout', () => call.destroy(new Error(`${method} ${path} took too long`)));
    call.end(options.body);
  });
}

export interface Status {
  readonly id: string;
  readonly raftId: number;
  readonly cluster?: string;
  readonly role: string;
  readonly leader?: string;
  readonly isReady: boolean;
  readonly isDiskFull: boolean;
  readonly appliedIndex: number;
  readonly revision: number;
  readonly entries: number;
  readonly stateHash: string;
  readonly servers: { id: string; rpcAddr: string; isLeader: boolean; voteStatus: string }[];
}

/** The address of an engine that holds the data of all nodes, if the tests run in that mode. */
export const engine: string | undefined = process.env['DCACHE_TEST_ENGINE'];

/** Skips tests that do not apply to nodes with an engine. */
export const ofCluster: { skip: string | false } = { skip: engine !== undefined && 'an engine holds the data' };

/** With an engine, returns the flags for it, without those for joining a cluster. */
function withEngine(flags: readonly string[]): readonly string[] {
  if (engine === undefined) return flags;
  return [
    '--engine',
    engine,
    ...flags.filter((flag, at) => !/^--(bootstrap|join)/.test(flag) && flags[at - 1] !== '--join'),
  ];
}

/** A `dcache` process. */
export class Node {
  readonly name: string;
  readonly rpcPort: number;
  readonly serfPort: number;
  readonly #flags: readonly string[];
  #child: ChildProcess | undefined;
  #exited: Promise<number | null> = Promise.resolve(null);
  /** The output on stderr since the last start. */
  output = '';
  /** The program to run, from the next start on. */
  bin: string = dcacheBin;
  /** The maximum number of open files, from the next start on. Undefined: the same as for this process. */
  openFiles: number | undefined;
  /** Flags of Node.js, from the next start on. */
  execArgv: readonly string[] = [];

  constructor(name: string, rpcPort: number, serfPort: number, flags: readonly string[]) {
    this.name = name;
    this.rpcPort = rpcPort;
    this.serfPort = serfPort;
    this.#flags = flags;
  }

  /**
   * Creates a node on free ports. It serves HTTP, and gRPC unless `flags` has `--resp`. A test that needs both names both, because
   * gRPC takes a third of the time of a start.
   */
  static async create(name: string, flags: readonly string[] = []): Promise<Node> {
    return new Node(name, await freePort(), await freePort(), flags);
  }

  get serfAddress(): string {
    return `127.0.0.1:${this.serfPort}`;
  }

  get pid(): number {
    return this.#child?.pid ?? 0;
  }

  get isRunning(): boolean {
    return this.#child !== undefined && this.#child.exitCode === null && this.#child.signalCode === null;
  }

  start(...more: string[]): this {
    this.output = '';
    const shell =
      this.openFiles === undefined ? [] : ['sh', '-c', `ulimit -n ${this.openFiles} && exec "$@"`, 'dcache'];
    const [program, ...args] = [...shell, process.execPath, ...this.execArgv];
    const flags = withEngine([...this.#flags, ...more]);
    // Earlier versions do not know I/O threads, and nodes with an engine have no data for them.
    const takesThreads = this.bin === dcacheBin && !flags.includes('--engine');
    const child = spawn(
      program!,
      [
        ...args,
        ...[this.bin, '--id', this.name, '--addr', this.serfAddress, '--rpc-port', String(this.rpcPort)],
        ...['--http', ...(flags.includes('--resp') ? [] : ['--grpc']), ...flags],
      ],
      {
        stdio: ['ignore', 'ignore', 'pipe'],
        env: takesThreads
          ? process.env
          : { ...process.env, DCACHE_IO_THREADS: undefined, DCACHE_IO_THREADS_MODE: undefined },
      },
    );
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      this.output += text;
    });
    this.#child = child;
    this.#exited = new Promise((resolve) => child.once('close', (code) => resolve(code)));
    return this;
  }

  /** Resolves with the exit code when the process has ended. */
  exited(): Promise<number | null> {
    return this.#exited;
  }

  /** Sends SIGINT, which stops the node without a drain time, and waits until it has ended. */
  async stop(): Promise<number | null> {
    this.#child?.kill('SIGINT');
    return this.#exited;
  }

  /** Sends SIGKILL, and waits until the process has ended. */
  async kill(): Promise<void> {
    this.#child?.kill('SIGKILL');
    await this.#exited;
  }

  signal(signal: NodeJS.Signals): void {
    this.#child?.kill(signal);
  }

  /** Rejects with the last output if the process has ended. */
  async status(): Promise<Status> {
    if (!this.isRunning) throw new Error(`${this.name} has ended: ${this.output.trimEnd().split('\n').at(-1)}`);
    const answer = await http(this.rpcPort, 'GET', '/-/status', { timeoutMs: 2_000 });
    return JSON.parse(answer.text) as Status;
  }

  set(key: string, value: string | Buffer): Promise<Answer> {
    return http(this.rpcPort, 'POST', `/${key}`, { body: value });
  }

  get(key: string, level?: string): Promise<Answer> {
    return http(this.rpcPort, 'GET', `/${key}${level ? `?consistency=${level}` : ''}`);
  }
}

/** A cluster of several nodes. The first one founds it. */
export class Cluster {
  readonly nodes: Node[];

  constructor(nodes: Node[]) {
    this.nodes = nodes;
  }

  /** Starts `count` nodes. Waits until all are voters and agree on a leader. */
  static async start(count: number, flags: readonly string[] | ((name: string) => string[]) = []): Promise<Cluster> {
    const nodes: Node[] = [];
    for (let i = 1; i <= count; i++)
      nodes.push(await Node.create(`node${i}`, typeof flags === 'function' ? flags(`node${i}`) : flags));
    const cluster = new Cluster(nodes);
    const [first, ...rest] = nodes;
    first!.start('--bootstrap');
    for (const node of rest) node.start('--join', first!.serfAddress);
    try {
      await cluster.formed(count);
    } catch (error) {
      await cluster.destroy();
      throw error;
    }
    return cluster;
  }

  /** Waits until every running node sees this number of voters and the same leader. */
  async formed(voters: number): Promise<void> {
    const running = this.nodes.filter((node) => node.isRunning);
    await eventually(`${voters} voters with one leader`, async () => {
      const views = await Promise.all(running.map((node) => node.status()));
      if (engine !== undefined) return views.every((view) => view.isReady);
      return (
        views.every(
          (view) =>
            view.isReady &&
            view.servers.length === voters &&
            view.servers.every((server) => server.voteStatus === 'Voter') &&
            view.servers.filter((server) => server.isLeader).length === 1,
        ) && new Set(views.map((view) => view.leader)).size === 1
      );
    }).catch((error: Error) => {
      const logs = running.map(({ name, output }) => `${name}:\n${output.slice(-3_000)}`);
      throw new Error([error.message, ...logs].join('\n'), { cause: error });
    });
  }

  async leader(): Promise<Node> {
    // With an engine, every node accepts writes.
    if (engine !== undefined) return this.nodes.find((node) => node.isRunning)!;
    return eventually('a leader', async () => {
      for (const node of this.nodes) {
        if (!node.isRunning) continue;
        const { leader, role } = await node.status();
        if (role === 'leader') return this.nodes.find((one) => one.name === leader);
      }
      return undefined;
    });
  }

  /** The nodes that a test restarts one after the other: the leader, and in the full run also the others. */
  async nodesToRestart(): Promise<Node[]> {
    const leader = await this.leader();
    return [leader, ...this.nodes.filter((node) => isFullRun && node !== leader)];
  }

  async followers(): Promise<Node[]> {
    const leader = await this.leader();
    return this.nodes.filter((node) => node !== leader && node.isRunning);
  }

  /**
   * Waits until all running nodes have applied the same entries and have equal states. Returns the hash of the state.
   */
  async converged(): Promise<string> {
    const running = this.nodes.filter((node) => node.isRunning);
    return eventually('equal states at an equal index', async () => {
      const views = await Promise.all(running.map((node) => node.status()));
      const first = views[0]!;
      const isEqual = views.every(
        (view) => view.appliedIndex === first.appliedIndex && view.stateHash === first.stateHash,
      );
      return isEqual ? first.stateHash : undefined;
    });
  }

  /** Kills all processes. */
  async destroy(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.kill()));
  }
}

/** Runs a program until it ends. */
export function run(
  command: string,
  args: readonly string[],
  options: { input?: string | Buffer; cwd?: string; env?: Record<string, string> } = {},
): Promise<{ code: number | null; stdout: string; stderr: string }> {
  return new Promise((resolve, reject) => {
    const child = spawn(command, args, {
      stdio: ['pipe', 'pipe', 'pipe'],
      cwd: options.cwd,
      env: { ...process.env, ...options.env },
    });
    let stdout = '';
    let stderr = '';
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      stdout += text;
    });
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      stderr += text;
    });
    child.on('error', reject);
    child.on('close', (code) => resolve({ code, stdout, stderr }));
    child.stdin.on('error', () => {});
    child.stdin.end(options.input);
  });
}
