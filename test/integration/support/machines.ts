/** Linux namespaces that act as separate machines, for tests that install and start services as a reader of the manual does. */
import { type ChildProcessWithoutNullStreams, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';

const namespaces = ['--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc'];
/** Writes to the system directories stay in the machine. It shuts down, with all its processes, when its input ends. */
const boot = `
  mount -t tmpfs none /run
  for path in /etc /usr/local /var/lib; do
    mkdir -p /run/upper$path /run/work$path
    mount -t overlay none -o lowerdir=$path,upperdir=/run/upper$path,workdir=/run/work$path $path
  done
  ip link set lo up
  echo booted
  cat <&0 & wait`;

/** Returns the reason why machines cannot be created here, or false. */
export function whyNoMachines(): string | false {
  const { status } = spawnSync('unshare', [...namespaces, 'bash', '-ec', boot], { input: '' });
  return status !== 0 && 'it needs root on Linux, with unshare, ip and overlay mounts';
}

export class Machine implements AsyncDisposable {
  readonly address: string;
  readonly home: string;
  readonly #init: ChildProcessWithoutNullStreams;
  readonly #env: NodeJS.ProcessEnv;

  private constructor(directory: string, address: string, env: NodeJS.ProcessEnv) {
    this.address = address;
    this.home = join(directory, address);
    mkdirSync(this.home);
    this.#env = { PATH: `${join(directory, 'bin')}:/usr/local/bin:${process.env['PATH']}`, HOME: this.home, ...env };
    this.#init = spawn('unshare', [...namespaces, 'bash', '-ec', boot]);
  }

  /** Starts machines in one /24 network, which has no other route. Their home directories are in `directory`. */
  static async startAll(directory: string, addresses: readonly string[], env: NodeJS.ProcessEnv): Promise<Machine[]> {
    writeReplacements(directory);
    const machines = addresses.map((address) => new Machine(directory, address, env));
    await Promise.all(machines.map((machine) => machine.#waitForBoot()));
    const [hub, ...others] = machines as [Machine, ...Machine[]];
    hub.#ip('link add eth0 type bridge');
    for (const [at, machine] of others.entries()) {
      hub.#ip(`link add port${at} type veth peer name eth0 netns ${machine.#init.pid}`);
      hub.#ip(`link set port${at} master eth0 up`);
    }
    for (const machine of machines) {
      machine.#ip(`address add ${machine.address}/24 dev eth0`);
      machine.#ip('link set eth0 up');
    }
    return machines;
  }

  /** Starts a Bash script in the home directory. The script ends at its first error. */
  spawn(script: string): ChildProcessWithoutNullStreams {
    const { pid } = this.#init;
    const enter = [`--target=${pid}`, '--net', '--mount', `--pid=/proc/${pid}/ns/pid_for_children`];
    return spawn('nsenter', [...enter, 'bash', '-eo', 'pipefail', '-c', `cd; ${script}`], { env: this.#env });
  }

  /** Runs a script, and returns its output. Rejects if it fails. */
  async run(script: string, input = ''): Promise<string> {
    const child = this.spawn(script);
    child.stdin.on('error', () => {}).end(input);
    const [stdout, stderr, [code]] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'exit')]);
    if (code !== 0) throw new Error(`exit code ${code} on ${this.address}:\n${script}\n${stdout}${stderr}`);
    return stdout;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#init.stdin.end();
    if (this.#init.exitCode === null) await once(this.#init, 'exit');
  }

  async #waitForBoot(): Promise<void> {
    // Without its mounts, a script would change the real system directories.
    const [first] = await Promise.race([once(this.#init.stdout, 'data'), once(this.#init, 'exit')]);
    if (String(first) !== 'booted\n')
      throw new Error(`${this.address} failed to start: ${await text(this.#init.stderr)}`);
  }

  #ip(command: string): void {
    const { status, stderr } = spawnSync('nsenter', [
      `--target=${this.#init.pid}`,
      '--net',
      'ip',
      ...command.split(' '),
    ]);
    if (status !== 0) throw new Error(`ip ${command}: ${stderr}`);
  }
}

/** Writes replacements for the programs that need a real machine. */
function writeReplacements(directory: string): void {
  const systemctl = fileURLToPath(new URL('../../programs/machine/systemctl.mjs', import.meta.url));
  const programs = {
    sudo: 'exec "$@"',
    scp: `[ "$1" != -r ] || shift; cp -a "$1" "${directory}/$(echo "$2" | tr : /)"`,
    systemctl: `exec "${process.execPath}" "${systemctl}" "$@"`,
  };
  mkdirSync(join(directory, 'bin'));
  for (const [name, script] of Object.entries(programs))
    writeFileSync(join(directory, 'bin', name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
}
