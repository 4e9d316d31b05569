import { type SiteRunOptions, simulateSite } from '../failover/run.ts';
import type { DeploymentResult } from '../nodes/deployment.ts';
import { changeOptions } from './option-changes.ts';
import { fillSmallVolume } from './small-volume.ts';

/** Generates changes of options, or the life of a node on a small volume. Checks the invariants of docs/design/capacity.md. */
export function simulateCapacity(options: SiteRunOptions): Promise<DeploymentResult> {
  return simulateSite(options, (site) =>
    site.isDurable && site.scheduler.chance(0.4) ? fillSmallVolume(site) : changeOptions(site),
  );
}
