import { resolve } from 'node:path';
import type { CallSite } from './call-site.ts';
import type { ResolvedOptions } from './resolved-options.ts';

/** The part of a node that reloading uses. Another copy of this module may have started the node. */
export interface Reloadable {
  readonly isStopping: boolean;
  /** Resolves when its thread has ended. */
  readonly ended: Promise<unknown>;
  /** Stops without waiting for clients. */
  abandon(): void;
}

/** A running node. Other versions of this package may share the registry, so do not rename these fields. */
interface RegistryEntry<Node> {
  readonly node: Node;
  /** The node's options as JSON, for comparison. */
  readonly options: string;
  /** The directory, addresses and backup location that the node needs exclusively. */
  readonly needs: readonly string[];
  site: CallSite;
}

/** The key of the registry of running nodes. It is global, because a development server may also reload this module. */
const registryKey = Symbol.for('dcache.embedded.nodes');

/**
 * Reuses the node that a previous run of the calling module started with the same options, or else starts a new node.
 * Conflicting nodes from previous runs are stopped first, and `start` receives the last of them
 * (docs/design/embedded.md#reloads).
 */
export async function reuseOrStart<Node extends Reloadable>(
  site: CallSite | undefined,
  config: ResolvedOptions,
  start: (replacedNode?: Node) => Node,
): Promise<Node> {
  if (!site) return start();
  const holder = globalThis as { [registryKey]?: Set<RegistryEntry<Node>> };
  holder[registryKey] ??= new Set();
  const runningNodes = holder[registryKey];
  // Omit `hasEnded`, which is runtime state rather than an option.
  const options = JSON.stringify({ ...config, hasEnded: undefined });
  const resources = exclusiveResourcesOf(config);
  let replacedNode: Node | undefined;
  // Search again after each wait, because another call may have changed the registry in the meantime.
  for (;;) {
    const earlierNodes = [...runningNodes].filter((entry) => isEarlierRun(entry.site, site));
    const reusable = earlierNodes.find((entry) => entry.options === options && !entry.node.isStopping);
    if (reusable) {
      reusable.site = site;
      return reusable.node;
    }
    const conflicting = earlierNodes.find((entry) => entry.needs.some((resource) => resources.includes(resource)));
    if (!conflicting) break;
    replacedNode = conflicting.node;
    conflicting.node.abandon();
    await conflicting.node.ended;
  }
  const newEntry = { node: start(replacedNode), options, needs: resources, site };
  runningNodes.add(newEntry);
  void newEntry.node.ended.then(() => runningNodes.delete(newEntry));
  return newEntry.node;
}

/** Whether `previousSite` belongs to a previous run of the same module, rather than to another call in this run. */
function isEarlierRun(previousSite: CallSite, currentSite: CallSite): boolean {
  if (previousSite.file !== currentSite.file) return false;
  // A development server also reruns an unchanged file, which shows as a second call from the same position.
  return (
    previousSite.version !== currentSite.version ||
    (currentSite.isHot && previousSite.position === currentSite.position)
  );
}

/** Lists what two nodes cannot share. Port 0 selects a free port, so it never conflicts. */
function exclusiveResourcesOf({ dataDir, listen, port, streamPort, backup }: ResolvedOptions): string[] {
  const resources = [
    dataDir && resolve(dataDir),
    listen?.endsWith(':0') ? undefined : listen,
    port,
    streamPort,
    backup,
  ];
  return resources.filter(Boolean).map(String);
}
