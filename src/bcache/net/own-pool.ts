import { createHash } from 'node:crypto';
import { isIP } from 'node:net';
import type { ListedMember, PoolRule, Serf } from '#serf';
import { endpointOf, readHostPort } from './endpoint.ts';
import { incarnationTag } from './tags.ts';

/**
 * The gossip tag that identifies a node's pool. Its value is a hash of the addresses to which the node's `peers`
 * resolved, or one of the three values below.
 */
const peersTag = 'bcache_peers';
const unresolved = '?';
/** A seed is a node without `peers`. It is empty until its cache first contains data. */
const emptySeed = 'empty';
const seedWithData = 'seed';
/** Distinguishes a hash from the values above. */
const hashPrefix = '#';

const isSeed = (tag: string | undefined): boolean => tag === emptySeed || tag === seedWithData;

/**
 * Decides whether a node at a former member's address belongs to this pool, or to another application with the same
 * cluster name. See "Reused addresses" in docs/design/bcache.md. A pool is a set of nodes that gossip with each other.
 */
export class OwnPool implements PoolRule {
  #allowsEmptySuccessor = false;
  readonly #peers: readonly string[];
  readonly #serf: () => Serf | undefined;
  #tagValue: string;

  /** `hasRange` means that `listen` is a port range, whose other ports act as peers. */
  constructor(peers: readonly string[], hasRange: boolean, serf: () => Serf | undefined) {
    this.#peers = peers;
    this.#serf = serf;
    this.#tagValue = peers.length === 0 && !hasRange ? emptySeed : unresolved;
    if (peers.length > 0 && peers.every(isEndpoint)) this.#tagValue = hashOf(peers);
  }

  get tags(): Record<string, string> {
    return { [peersTag]: this.#tagValue };
  }

  /**
   * Announces the addresses that `peers` resolved to. Host names would not identify the pool, because each environment
   * resolves them differently.
   */
  onResolved(endpoints: readonly string[]): void {
    // This node's own address says nothing about its pool.
    if (endpoints.every((endpoint) => endpoint === this.#serf()?.address)) return;
    this.#announce(hashOf(endpoints));
  }

  /** Stops announcing this node as an empty seed. Call it when the cache contains data. */
  onData(): void {
    if (this.#tagValue === emptySeed && this.#serf() !== undefined) this.#announce(seedWithData);
  }

  /** Lets the pool's last node hand its data to an empty seed. Call it when this node starts closing. */
  allowEmptySuccessor(): void {
    this.#allowsEmptySuccessor = true;
  }

  /** Whether a member is a process that this node already knows, or has the same `peers` as a known member. */
  isOwnMember({ name, tags }: ListedMember): boolean {
    const serf = this.#serf();
    if (serf === undefined) return false;
    const existingMember = serf.member(name);
    if (existingMember !== undefined && existingMember.tags.get(incarnationTag) === tags.get(incarnationTag))
      return true;
    const tag = tags.get(peersTag);
    return tag?.startsWith(hashPrefix) === true && serf.members().some((member) => member.tags.get(peersTag) === tag);
  }

  /**
   * Whether to join the unrecognized nodes at an address. This is allowed for a configured peer, or for a lone seed
   * that has replaced a former seed.
   */
  mayAdopt(address: string, members: readonly ListedMember[]): boolean {
    if (this.#peers.includes(address)) return true;
    if (members.length !== 1) return false;
    const tag = members[0]!.tags.get(peersTag);
    const poolMembers = this.#serf()?.members() ?? [];
    const formerMembers = poolMembers.filter((member) => endpointOf(member.address, member.port) === address);
    if (isSeed(tag) && formerMembers.some(({ tags }) => isSeed(tags.get(peersTag)))) return true;
    // If this is the last node and it is closing, also accept an empty seed, because the data would otherwise be lost.
    const needsSuccessor =
      this.#allowsEmptySuccessor && poolMembers.filter(({ status }) => status === 'alive').length === 1;
    return needsSuccessor && formerMembers.length > 0 && tag === emptySeed;
  }

  #announce(tag: string): void {
    if (tag === this.#tagValue) return;
    const serf = this.#serf()!;
    this.#tagValue = tag;
    // Ignore the rejection, which means that gossip has stopped.
    serf.setTags(new Map(serf.tags).set(peersTag, tag)).catch(() => {});
  }
}

/** Whether an address is an IP address with a port, and so needs no resolution. */
function isEndpoint(address: string): boolean {
  const { host, port } = readHostPort(address)!;
  return port !== undefined && isIP(host) !== 0;
}

function hashOf(endpoints: readonly string[]): string {
  const text = [...new Set(endpoints)].sort().join();
  return `${hashPrefix}${createHash('sha256').update(text).digest('base64url').slice(0, 12)}`;
}
