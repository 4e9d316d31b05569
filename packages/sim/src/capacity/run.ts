import { type SiteRunOptions, simulateSite } from '../failover/run.js';
import type { DeploymentResult } from '../nodes/deployment.js';
import { changeOptions } from './option-changes.js';
import { fillSmallVolume } from './small-volume.js';

/** Generates changes of options, or the life of a node on a small volume. Checks the invariants of docs/design/capacity.md. */
export function simulateCapacity(options: SiteRunOptions): Promise<DeploymentResult> {
  return simulateSite(options, (site) =>
    site.isDurable && site.scheduler.chance(0.4) ? fillSmallVolume(site) : changeOptions(site),
  );
}
