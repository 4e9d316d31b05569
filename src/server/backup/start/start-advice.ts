import type { Head } from '#backup';
import { settingAdvice, settingName } from '#base';
import type { Discovery } from '../../cluster/gossip/discovery.ts';
import { newerDiskWaitMs } from '../policy/failover-policy.ts';

/*
 * The warnings that a starting process logs if it cannot join the writer (the cluster that owns the backup), or cannot
 * take over from it without a cost.
 */

/** Returns the warning that explains the cost of a handover and how to avoid it. */
export function handoverWarning(url: string, head: Head, usesDiscovery: boolean): string {
  const cost =
    `this instance requests a handover of ${url} from cluster ${head.cluster}. If that cluster is still ` +
    'running, no writes are lost, but its clients will get errors from now on';
  const remedy = settingAdvice('discovery', (name) => `${name} set to backup`, settingName('join'));
  if (!usesDiscovery)
    return `${cost}. To avoid this, let new instances join the running ones, with ${remedy} (docs/guarantees.md#deployments)`;
  if (!head.addresses)
    return `${cost}. That cluster runs without discovery; later deployments will join this instance instead`;
  return `${cost}. Failed to join it at ${head.addresses.join(', ')}. Give all instances the same secret, ${networkAdvice()}`;
}

/**
 * Explains why the writer cannot be joined. `fault` is gossip's last error, or undefined if gossip reaches the writer.
 */
export function cannotJoinWarning({ cluster, addresses = [] }: Head, fault: Discovery['fault']): string {
  const cause = describeJoinFault(fault);
  return (
    `cannot join cluster ${cluster} at ${addresses.join(', ')}; retrying for as long as that cluster is serving. ${cause}. ` +
    `To force a takeover, stop the other instances, or start this instance once without ${settingAdvice('discovery', (name) => name, 'discovery')}`
  );
}

export function missingVolumeWarning(url: string, { cluster }: Head): string {
  return (
    `waiting for cluster ${cluster}, which has crashed: its persistent volume may have writes that are ` +
    `missing from ${url}, and this process has no such volume. Start the instance that has the volume. If ` +
    `the volume is lost, start an instance with ${settingName('data-dir')} on a new volume, or discard those ` +
    'writes with: dcache-client backup-restore URL --to URL --replace, where URL is the backup location'
  );
}

export function newerDiskWarning(url: string, { cluster }: Head): string {
  return (
    `waiting up to ${newerDiskWaitMs / 1_000} s for cluster ${cluster}, which has continued without this node and then ` +
    `crashed: its disk may have writes that are missing from ${url}. Start the instance that has that disk. ` +
    'Otherwise, this node will resume from the backup without those writes'
  );
}

function describeJoinFault(fault: Discovery['fault']): string {
  if (!fault)
    return `Gossip works, so the TCP port set by ${settingName('rpc-port')} is probably blocked, or the address of this instance is unreachable; check ${settingName('advertise')}`;
  if (fault.reason === 'key') return 'The instances probably have different secrets; give all of them the same secret';
  return `This instance is probably outside their private network (${fault.text}); ${networkAdvice()}`;
}

function networkAdvice(): string {
  return (
    `check ${settingName('advertise')}, and open the ports set by ${settingName('addr')} (TCP and UDP) and ` +
    `${settingName('rpc-port')} (TCP) between the instances`
  );
}
