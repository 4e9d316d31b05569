import { stalledSeconds } from '../bus/bus.ts';
import { CacheError } from '../errors.ts';
import { readHostPort } from './endpoint.ts';
import { isolationMessage, type PeerFault } from './join-fault.ts';

export interface PeerFaultsSetup {
  /** The `peers` option, with its port ranges expanded. */
  readonly peers: readonly string[];
  /** Returns the addresses to which a peer's host name has resolved. */
  readonly endpointsOf: (peer: string) => readonly string[];
  readonly onIsolated: (error: CacheError) => void;
  readonly onReconnected: (message: string) => void;
}

/**
 * Tracks why the addresses in `peers` do not respond. The workers of one machine find each other through their port
 * range, so having members does not prove that the other machines are reachable.
 */
export class PeerFaults {
  readonly #setup: PeerFaultsSetup;
  /** The latest failure of each address that has not responded since. */
  readonly byAddress: Map<string, PeerFault> = new Map();
  /** The addresses whose latest attempt succeeded, although it may have led to this node. */
  readonly #responding = new Set<string>();
  #isolatedSeconds = 0;

  constructor(setup: PeerFaultsSetup) {
    this.#setup = setup;
  }

  /** Records a failure. Returns false if it is only an unused port of the `listen` range, which is normal. */
  failed(address: string, fault: PeerFault): boolean {
    this.#responding.delete(address);
    if (fault.reason === 'not-listening' && !this.#setup.peers.includes(address)) return false;
    this.byAddress.set(address, fault);
    return true;
  }

  found(address: string): void {
    this.byAddress.delete(address);
    this.#responding.add(address);
  }

  /** Call this once a second with the addresses of all members, this node first. */
  tick([localAddress, ...memberAddresses]: readonly string[]): void {
    const localHost = hostOf(localAddress!);
    const remoteMember = memberAddresses.find((address) => hostOf(address) !== localHost);
    const faults = remoteMember === undefined ? this.#remoteFaults(localHost) : new Map<string, PeerFault>();
    if (faults.size > 0) {
      if (++this.#isolatedSeconds === stalledSeconds)
        this.#setup.onIsolated(new CacheError('unreachable', isolationMessage(faults)));
      return;
    }
    if (this.#isolatedSeconds >= stalledSeconds) {
      const member = remoteMember ?? memberAddresses[0];
      if (member === undefined) return;
      this.#setup.onReconnected(`replication has resumed: found a node at ${member}`);
    }
    this.#isolatedSeconds = 0;
  }

  /** Returns the failures of the addresses that are not known to belong to this machine. */
  #remoteFaults(localHost: string | undefined): Map<string, PeerFault> {
    // No member is on another machine, so a host that responds is another name of this machine.
    const localHosts = new Set([localHost, '127.0.0.1', '::1', ...[...this.#responding].map(hostOf)]);
    const areLocal = (endpoints: readonly string[]): boolean =>
      endpoints.length > 0 && endpoints.every((endpoint) => localHosts.has(hostOf(endpoint)));
    // A name can stand for this machine and others, or for this machine's IPv4 and IPv6 addresses.
    const isLocal = (address: string): boolean => {
      const endpoints = this.#setup.endpointsOf(address);
      const family = (isV6: boolean): string[] => endpoints.filter((endpoint) => endpoint.startsWith('[') === isV6);
      return [[address], family(false), family(true)].some(areLocal);
    };
    return new Map([...this.byAddress].filter(([address]) => !isLocal(address)));
  }
}

function hostOf(address: string): string | undefined {
  return readHostPort(address)?.host;
}
