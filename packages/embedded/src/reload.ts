import { resolve } from 'node:path';
import type { CallSite } from './call-site.js';
import type { ResolvedOptions } from './resolved-options.js';

/** The part of a node that reloading uses. Another copy of this module may have started the node. */
export interface Reloadable {
  readonly isStopping: boolean;
  /** Resolves when its thread has ended. */
  readonly ended: Promise<unknown>;
  /** Stops without waiting for clients. */
  abandon(): void;
}

interface Started<Node> {
  readonly node: Node;
  readonly options: string;
  /** The directory, addresses and backup location that the node needs exclusively. */
  readonly needs: readonly string[];
  site: CallSite;
}

/** The key of the registry of running nodes. It is global, because a development server may also reload this module. */
const registry = Symbol.for('dcache.embedded.nodes');

/**
 * Reuses the node that a previous run of the calling module started with the same options, or else starts a new node.
 * Conflicting nodes from previous runs are stopped first (docs/design/embedded.md#reloads).
 */
export async function keepOrStart<Node extends Reloadable>(
  site: CallSite | undefined,
  config: ResolvedOptions,
  start: () => Node,
): Promise<Node> {
  if (!site) return start();
  const holder = globalThis as { [registry]?: Set<Started<Node>> };
  holder[registry] ??= new Set();
  const all = holder[registry];
  const options = JSON.stringify({ ...config, hasEnded: undefined });
  const needs = needsOf(config);
  for (;;) {
    const earlier = [...all].filter((entry) => isEarlierRun(entry.site, site));
    const reusable = earlier.find((entry) => entry.options === options && !entry.node.isStopping);
    if (reusable) {
      reusable.site = site;
      return reusable.node;
    }
    const conflicting = earlier.find((entry) => entry.needs.some((need) => needs.includes(need)));
    if (!conflicting) break;
    conflicting.node.abandon();
    await conflicting.node.ended;
  }
  const started = { node: start(), options, needs, site };
  all.add(started);
  void started.node.ended.then(() => all.delete(started));
  return started.node;
}

function isEarlierRun(before: CallSite, now: CallSite): boolean {
  if (before.file !== now.file) return false;
  return before.version !== now.version || (now.isHot && before.position === now.position);
}

function needsOf({ dataDir, listen, port, streamPort, backup }: ResolvedOptions): string[] {
  const needs = [dataDir && resolve(dataDir), listen?.endsWith(':0') ? undefined : listen, port, streamPort, backup];
  return needs.filter(Boolean).map(String);
}
