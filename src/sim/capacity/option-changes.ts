import { hostLimits } from '#base';
import { CommandType } from '#protocol';
import type { Instance, StoredSettings } from '../failover/instance.ts';
import type { Site } from '../failover/site.ts';
import { Violation } from '../violation.ts';

const mib = 1_048_576;
/** Longer than a killed member with a disk stays in its cluster. */
const removalMs = 660_000;

/** Deploys, aborts and restarts with random options, and compares the limits of all instances with what the user expects. */
export async function changeOptions(site: Site): Promise<void> {
  const user = new User(site);
  for (let left = site.hasPeers ? site.scheduler.pick([1, 2, 3]) : 1; left > 0; left--) await user.add();
  for (let left = 6; left > 0; left--) {
    const episode = site.scheduler.pick(['deploy', 'deploy', 'abort', 'restart', 'configSet'] as const);
    site.note(`episode: ${episode}`);
    site.count(episode);
    user.hasRemoved = false;
    await user[episode]();
    site.isIdle = user.hasRemoved;
    await site.waitFor(user.hasRemoved ? removalMs : 3_000, () => user.fault() === undefined);
    site.isIdle = false;
    await user.expectUnchanged();
  }
}

class User {
  readonly #site: Site;
  #options: StoredSettings;
  /** The limit of `CONFIG SET`, until its option changes. */
  #setBytes: number | undefined;
  /** The option that `CONFIG SET` overrides. */
  #overriddenBytes: number | undefined;
  /** Whether the last episode has removed an option, which takes ten minutes. */
  hasRemoved = false;

  constructor(site: Site) {
    this.#site = site;
    this.#options = this.#randomOptions();
  }

  async add(settings = this.#options): Promise<Instance> {
    return this.#ready(this.#site.start({ settings, expect: this.#site.running.length === 0 ? 1 : 0 }));
  }

  /** Replaces one instance after the other. Nothing may change before the last one is replaced. */
  async deploy(): Promise<void> {
    const options = this.#randomOptions();
    for (const old of this.#site.running) {
      await this.add(options);
      if (this.#site.hasPeers) await this.expectUnchanged();
      await old.stop();
    }
    this.#adopt(options);
  }

  /** A failed deployment or a one-off command. Without peers, it takes over, and the old instance resumes. */
  async abort(): Promise<void> {
    const site = this.#site;
    const old = site.running;
    const extra = await this.add(this.#randomOptions());
    await (site.hasPeers ? this.expectUnchanged() : site.sleep(3_000));
    // Without discovery, two instances both vote. If they have disks, the crash of one needs an operator (docs/embedded.md).
    const survivesKill = !site.hasPeers || !site.isDurable || site.usesDiscovery || old.length > 1;
    if (site.scheduler.chance(0.5) && survivesKill) extra.kill();
    else await extra.stop();
    site.isIdle = true;
    await site.until('only the old instances are members', removalMs, () =>
      old.every(({ isReady, node }) => isReady && node!.replica.log.otherMemberIds().length === old.length - 1),
    );
    site.isIdle = false;
  }

  /** A single instance restarts with other options, and a member of a cluster with the same ones. */
  async restart(): Promise<void> {
    const { running, scheduler } = this.#site;
    const instance = scheduler.pick(running);
    if (this.#site.isDurable) instance.kill();
    else await instance.stop();
    if (running.length === 1) this.#adopt(this.#randomOptions());
    if (!this.#site.isDurable) return void (await this.add());
    instance.settings = this.#options;
    instance.start();
    for (const member of running) await this.#ready(member);
  }

  async configSet(): Promise<void> {
    const { scheduler, running } = this.#site;
    const maxBytes = 5 * mib + scheduler.below(mib);
    await scheduler
      .pick(running)
      .node!.replica.requests.write({ type: CommandType.configure, only: 'maxBytes', maxBytes, eviction: 'none' });
    if (this.#setBytes === undefined) this.#overriddenBytes = this.#options.maxBytes;
    this.#setBytes = maxBytes;
  }

  async expectUnchanged(): Promise<void> {
    if (await this.#site.waitFor(3_000, () => this.fault() !== undefined))
      throw new Violation('settings', this.fault()!);
  }

  fault(): string | undefined {
    const { maxBytes = hostLimits().defaultDataBytes, eviction = 'none' } = this.#options;
    const expected = `${this.#setBytes ?? maxBytes} bytes and ${eviction}`;
    for (const { id, node } of this.#site.running) {
      const state = node?.replica.stateMachine;
      const found = `${state?.store.stats().maxBytes} bytes and ${state?.eviction}`;
      if (found !== expected) return `${id} has ${found} instead of ${expected}`;
    }
    return undefined;
  }

  #adopt(options: StoredSettings): void {
    if (options.maxBytes && options.maxBytes !== this.#overriddenBytes) this.#setBytes = undefined;
    this.hasRemoved = Object.keys(this.#options).some((name) => !(name in options));
    this.#options = options;
  }

  async #ready(instance: Instance): Promise<Instance> {
    await this.#site.until(`${instance.id} is ready`, 60_000, () => instance.isReady);
    return instance;
  }

  #randomOptions(): StoredSettings {
    const { scheduler } = this.#site;
    const options = {
      ...scheduler.pick([{}, { maxBytes: 2 * mib }, { maxBytes: 8 * mib }]),
      ...scheduler.pick([{}, { eviction: 'sieve' }, { eviction: 'fifo' }] as const),
    };
    this.#site.note(`options: ${JSON.stringify(options)}`);
    return options;
  }
}
