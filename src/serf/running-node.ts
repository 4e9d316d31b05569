import { AddressSelector } from './address-choice.ts';
import type { SerfEvent } from './core/effects.ts';
import type { Endpoint, Tags } from './core/message.ts';
import { SerfCore } from './core/serf.ts';
import { Driver } from './driver.ts';
import { SerfError } from './errors.ts';
import { interfaceAddress, isUnspecified, listenAddresses, resolveEndpoints } from './host.ts';
import { KeyManager, loadKeyring } from './keys.ts';
import type { ResolvedOptions } from './options.ts';
import type { QueryHandle } from './query.ts';
import { Snapshot } from './snapshot.ts';
import { Transport } from './transport.ts';
import type { CachingCodec } from './wire/codec.ts';
import { encryptionOverheadBytes } from './wire/keyring.ts';
import { encodeLabel } from './wire/packet.ts';

/** The components of a node that has opened its sockets. */
export interface RunningNode {
  readonly core: SerfCore;
  readonly driver: Driver;
  readonly transport: Transport;
  readonly keys: KeyManager;
  readonly snapshot: Snapshot | undefined;
  /** The address at which other members reach this one. */
  readonly endpoint: Endpoint;
  readonly addressSelector: AddressSelector | undefined;
}

export interface NodeSetup {
  readonly options: ResolvedOptions;
  readonly codec: CachingCodec;
  readonly tags: Tags;
  readonly onEvent: (event: SerfEvent) => void;
  readonly query: (name: string, payload: Uint8Array) => QueryHandle;
}

/** Binds the sockets and creates the components. Sends nothing yet. Leaves nothing open if it fails. */
export async function createRunningNode({ options, codec, tags, onEvent, query }: NodeSetup): Promise<RunningNode> {
  const { bind, clock, logger, timing, label, compress, random, name, keyringFile, startOf, guest } = options;
  const { streamTimeoutMs } = timing;
  const keyring = await loadKeyring(options.keyring, keyringFile);
  const snapshot = await Snapshot.open(options);
  // The driver needs the transport, and the transport calls the driver. Input that arrives earlier is dropped.
  let driver: Driver | undefined;
  const transport = new Transport({
    keyring,
    label,
    compress,
    clock,
    streamTimeoutMs,
    guest,
    onPacket: (from, bytes) => driver?.onPacket(from, bytes),
    onStream: (message, socket) => driver?.onStream(message, socket),
    onFault: (where, error) => driver?.onFault(where, error),
  });
  const overheadBytes = (keyring === undefined ? 0 : encryptionOverheadBytes) + encodeLabel(label).length;
  try {
    // Resolve the host once, so that UDP and TCP bind the same addresses.
    const port = await transport.bind(await listenAddresses(bind.host), bind.port ?? 0);
    const configuredEndpoint = await resolveConfiguredEndpoint(options, port);
    // A wildcard such as 0.0.0.0 cannot be announced. Guess an interface, which `AddressSelector` may correct later.
    const isGuessed = isUnspecified(configuredEndpoint.addr);
    const endpoint = isGuessed
      ? { ...configuredEndpoint, addr: interfaceAddress(configuredEndpoint.addr) }
      : configuredEndpoint;
    const core = new SerfCore({
      name,
      endpoint,
      tags,
      timing,
      codec,
      random,
      startOf,
      packetOverheadBytes: () => overheadBytes,
      nowMs: clock.monotonicMs(),
    });
    const acceptsIpv6 = configuredEndpoint.addr.length > 4;
    const addressSelector = isGuessed ? new AddressSelector(core, acceptsIpv6) : undefined;
    driver = new Driver({
      addressSelector,
      poolRule: options.poolRule,
      keyring,
      label,
      compress,
      core,
      codec,
      transport,
      clock,
      logger,
      streamTimeoutMs,
      onEvent,
    });
    const memberCount = (): number => core.roster.count('alive');
    const keys = new KeyManager({ keyring, file: keyringFile, query, memberCount });
    if (snapshot !== undefined) core.restore(snapshot.clocks);
    return { core, driver, transport, keys, snapshot, addressSelector, endpoint: core.endpoint };
  } catch (error) {
    await transport.close();
    await snapshot?.close();
    throw error;
  }
}

/** Resolves the advertised address, or else the bind address. `boundPort` replaces a missing or zero port. */
async function resolveConfiguredEndpoint({ bind, advertise }: ResolvedOptions, boundPort: number): Promise<Endpoint> {
  const { host } = advertise ?? bind;
  const [first] = await resolveEndpoints(`${bracketed(host)}:${advertise?.port || boundPort}`, boundPort);
  if (first === undefined) throw new SerfError('address', `${host} has no address`);
  return first;
}

function bracketed(host: string): string {
  return host.includes(':') ? `[${host}]` : host;
}
