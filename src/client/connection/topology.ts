import { realClock } from '#base';
import { identityDigest, type ServerInfo } from '#protocol';
import { ClientError } from '../errors/errors.ts';
import { type Identity, identify, identifyWithToken } from './identity.ts';
import { AttemptError, type Link } from './link.ts';

/** Where to send a call: to the leader, or to any server. */
export type Target = 'leader' | 'any';

export interface TopologyOptions {
  /** The addresses that the user configured. */
  readonly seeds: readonly string[];
  /** Whether `pick` may also return servers that are not seeds. */
  readonly discover: boolean;
  readonly makeLink: (address: string) => Link;
  /** The initial round-robin index. It is random, so that clients spread their reads across servers. */
  readonly start: number;
}

/** The verification state of an address that a server announced and that is not a seed. */
interface Discovered {
  /** Set after a successful check. */
  identity?: Identity;
  /** The check in progress, which concurrent callers share. */
  checking: Promise<ClientError | undefined> | undefined;
  /** The `realClock` time before which no background check starts. */
  retryAtMs: number;
}

/** How long to wait before checking an address again after verification fails. */
const reverifyDelayMs = 1_000;
/** With five nodes, a second one may have failed too. */
const maxAlternatives = 2;

/**
 * The known servers of the cluster. Selects the server for each call.
 *
 * The seeds define the cluster. Behind a tunnel or NAT, an address that a server announces can lead to another cluster,
 * or nowhere. Such an address is therefore used only after its connection has been verified to reach the seeds'
 * cluster. This is checked in the background, while calls go to the seeds.
 */
export class Topology {
  readonly #options: TopologyOptions;
  readonly #links = new Map<string, Link>();
  readonly #discovered = new Map<string, Discovered>();
  #servers: readonly ServerInfo[] = [];
  #leader: ServerInfo | undefined;
  /** The identity of the seed that most recently returned a server list. */
  #seed: (Identity & { readonly address: string }) | undefined;
  /** The latest request for a seed's identity, which sets `#seed`. */
  #identifying: Promise<void> | undefined;
  #roundRobinIndex: number;

  constructor(options: TopologyOptions) {
    this.#options = options;
    this.#roundRobinIndex = options.start;
  }

  get servers(): readonly ServerInfo[] {
    return this.#servers;
  }

  get leader(): ServerInfo | undefined {
    return this.#leader;
  }

  /** The seeds plus, if discovery is enabled, all announced addresses, including those not yet verified. */
  get addresses(): string[] {
    return [...this.#options.seeds, ...(this.#options.discover ? this.#discovered.keys() : [])];
  }

  /**
   * Adopts the server list returned by `source`. Connections to removed servers close once their calls finish. If
   * `source` is a seed, resolves after the attempt to identify its cluster.
   */
  async updateServers(servers: readonly ServerInfo[], source: Link): Promise<void> {
    const { seeds } = this.#options;
    this.#servers = servers.filter((server) => server.rpcAddr !== '');
    this.#leader = this.#servers.find((server) => server.isLeader);
    const currentAddresses = new Set([...seeds, ...this.#servers.map((server) => server.rpcAddr)]);
    for (const address of this.#links.keys()) if (!currentAddresses.has(address)) this.#retire(address);
    for (const address of this.#discovered.keys()) if (!currentAddresses.has(address)) this.#discovered.delete(address);
    for (const address of currentAddresses)
      if (!seeds.includes(address) && !this.#discovered.has(address))
        this.#discovered.set(address, { checking: undefined, retryAtMs: 0 });
    if (seeds.includes(source.address) && this.#discovered.size > 0) this.#identifying = this.#identifySeed(source);
    await this.#identifying;
    this.#startDueChecks();
  }

  /**
   * Selects the next server, avoiding those in `triedLinks` if possible. Prefers the leader if `target` asks for it.
   * Otherwise uses round robin, trying recently failed servers last. Also starts any address checks and probes that
   * are due.
   */
  pick(target: Target, triedLinks: ReadonlySet<Link>): Link {
    this.#startDueChecks();
    const picked = this.#select(target, triedLinks);
    // If there is no better server, the call itself shows whether an avoided one has recovered.
    if (!picked.isDown)
      for (const link of this.#links.values()) if (link.isDown && this.mayUse(link.address)) link.probeIfDue();
    return picked;
  }

  /** Returns up to two other servers that could take the calls of `link`. */
  alternativesTo(link: Link): Link[] {
    const triedLinks = new Set([link]);
    for (let count = 0; count < maxAlternatives; count++) triedLinks.add(this.#select('any', triedLinks));
    triedLinks.delete(link);
    return [...triedLinks];
  }

  #select(target: Target, triedLinks: ReadonlySet<Link>): Link {
    const { seeds } = this.#options;
    const leader = target === 'leader' && this.#options.discover ? this.#leader : undefined;
    if (leader && this.mayUse(leader.rpcAddr)) {
      const link = this.link(leader.rpcAddr);
      if (!link.isDown && !triedLinks.has(link)) return link;
    }
    const usableAddresses = this.#usableAddresses();
    return (
      this.#roundRobin(usableAddresses, (link) => !triedLinks.has(link) && !link.isDown) ??
      this.#roundRobin(seeds, (link) => !triedLinks.has(link) && !link.isDown) ??
      this.#roundRobin([...usableAddresses, ...seeds], (link) => !triedLinks.has(link)) ??
      this.#roundRobin([...usableAddresses, ...seeds], () => true)!
    );
  }

  /** Whether `pick` would return a server that is not in `triedLinks`. Creates links that do not exist yet. */
  hasUntried(triedLinks: ReadonlySet<Link>): boolean {
    return [...this.#usableAddresses(), ...this.#options.seeds].some((address) => !triedLinks.has(this.link(address)));
  }

  /** Whether calls may use an address. An announced address must first be verified on its current connection. */
  mayUse(address: string): boolean {
    return !this.#discovered.has(address) || this.isVerified(address);
  }

  /** Whether the current connection to an announced address is known to reach the seeds' cluster. */
  isVerified(address: string): boolean {
    const { cluster, connection } = this.#discovered.get(address)?.identity ?? {};
    return (
      connection !== undefined && connection === this.#links.get(address)?.connection && cluster === this.#seed?.cluster
    );
  }

  /** The seed that leads to the member with this announced address, if there is one. */
  seedOf(address: string): string | undefined {
    const member = this.#servers.find((server) => server.rpcAddr === address);
    return member && identityDigest(member.id) === this.#seed?.node ? this.#seed.address : undefined;
  }

  /** Verifies an announced address. Resolves with an error if it must not be used, or with undefined if it is safe. */
  async check(address: string): Promise<ClientError | undefined> {
    const discovered = this.#discovered.get(address);
    if (!discovered || this.mayUse(address)) return undefined;
    discovered.checking ??= this.#verify(address, discovered).then((fault) => {
      discovered.checking = undefined;
      if (!fault) return undefined;
      discovered.retryAtMs = realClock.monotonicMs() + reverifyDelayMs;
      this.#retire(address);
      return fault;
    });
    return discovered.checking;
  }

  /** Returns the link to an address, and creates it on first use. */
  link(address: string): Link {
    let link = this.#links.get(address);
    if (!link) {
      link = this.#options.makeLink(address);
      this.#links.set(address, link);
    }
    return link;
  }

  /** Whether a link is still in use. */
  isCurrent(link: Link): boolean {
    return this.#links.get(link.address) === link && this.mayUse(link.address);
  }

  close(): void {
    for (const link of this.#links.values()) link.close();
    this.#links.clear();
    this.#discovered.clear();
    this.#servers = [];
    this.#leader = undefined;
  }

  /** Records the seed's cluster. If it has changed, as after a restart without persistence, the client follows it. */
  async #identifySeed(link: Link): Promise<void> {
    try {
      const identity = (await identify(link)) ?? (await identifyWithToken(link));
      if (identity.cluster !== this.#seed?.cluster) for (const entry of this.#discovered.values()) entry.retryAtMs = 0;
      this.#seed = { ...identity, address: link.address };
    } catch (error) {
      if (!(error instanceof AttemptError)) throw error;
    }
  }

  /** Records the identity of an address if it belongs to the seeds' cluster. Otherwise, resolves with an error. */
  async #verify(address: string, discovered: Discovered): Promise<ClientError | undefined> {
    const link = this.link(address);
    try {
      let identity = await identify(link);
      await this.#identifying;
      // If the seed could be identified only with the token, as in 0.6.0 and earlier, the same applies to its members.
      if (this.#seed?.isFromStatus) identity ??= await identifyWithToken(link);
      if (!identity) {
        const message = `${address} did not identify its cluster without a token, so it is either another program or dcache 0.6.0 or earlier; to use it, add it to the client's addresses`;
        return new ClientError('unavailable', message);
      }
      if (identity.cluster === '' || identity.cluster !== this.#seed?.cluster) {
        const message = `from this client, ${address} does not reach the same cluster as ${this.#options.seeds.join(', ')}; configure an address at which the client can reach this member`;
        return new ClientError('unavailable', message);
      }
      discovered.identity = identity;
      return undefined;
    } catch (error) {
      if (!(error instanceof AttemptError)) throw error;
      const cause = error.failure.error;
      return new ClientError('unavailable', cause.message, { cause, reason: cause.reason });
    }
  }

  /** Starts a background check of each unverified address whose retry delay has passed. */
  #startDueChecks(): void {
    if (!this.#options.discover || !this.#seed?.cluster) return;
    for (const [address, { checking, retryAtMs }] of this.#discovered)
      if (!checking && !this.mayUse(address) && realClock.monotonicMs() >= retryAtMs) void this.check(address);
  }

  /** The announced addresses that calls may use. Empty if discovery is disabled. */
  #usableAddresses(): string[] {
    if (!this.#options.discover) return [];
    return this.#servers.map((server) => server.rpcAddr).filter((address) => this.mayUse(address));
  }

  #retire(address: string): void {
    this.#links.get(address)?.retire();
    this.#links.delete(address);
  }

  /** Returns the next link for which `isWanted` is true, and advances the round-robin index past it. */
  #roundRobin(addresses: readonly string[], isWanted: (link: Link) => boolean): Link | undefined {
    for (let i = 0; i < addresses.length; i++) {
      const link = this.link(addresses[(this.#roundRobinIndex + i) % addresses.length]!);
      if (!isWanted(link)) continue;
      this.#roundRobinIndex = (this.#roundRobinIndex + i + 1) % Number.MAX_SAFE_INTEGER;
      return link;
    }
    return undefined;
  }
}
