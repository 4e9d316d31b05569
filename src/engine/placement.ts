import { slotCount } from '#redis';
import type { EngineLink, EnginePrimary } from './engine-link.ts';
import { textOf } from './wire/topology.ts';

/** Where the engine's keys are. A scan of the primaries finds every key if `signature` is the same before and after. */
export interface Placement {
  readonly primaries: readonly EnginePrimary[];
  /** Undefined while keys are moving between shards. */
  readonly signature: string | undefined;
}

/** Asks each primary for its own state, because the other servers learn of a change only later. */
export async function fetchPlacement(link: EngineLink): Promise<Placement> {
  const primaries = await link.currentPrimaries();
  const states = await Promise.all(
    primaries.map(async ({ read }) => {
      const [info, members] = await Promise.all([
        read(['INFO', 'server']),
        link.isCluster ? read(['CLUSTER', 'NODES']) : null,
      ]);
      return { runId: /^run_id:(\w+)/m.exec(textOf(info))?.[1], ...parseOwnLine(textOf(members)) };
    }),
  );
  const slots = states.flatMap((state) => state.slots);
  // An entry in brackets is a migrating slot. Missing slots belong to a primary that is not known yet.
  const isMoving =
    link.isCluster && (slots.some((entry) => entry.startsWith('[')) || countSlots(slots) !== link.assignedSlots);
  return { primaries, signature: isMoving ? undefined : JSON.stringify(states) };
}

/** A line of CLUSTER NODES is `id address flags primary ping pong epoch link slot ...`. */
function parseOwnLine(members: string): { readonly epoch: string | undefined; readonly slots: readonly string[] } {
  const fields = /^\S+ \S+ myself.*/m.exec(members)?.[0].split(' ') ?? [];
  return { epoch: fields[6], slots: fields.slice(8) };
}

function countSlots(ranges: readonly string[]): number {
  const owned = new Uint8Array(slotCount);
  for (const range of ranges) {
    const [first, last = first] = range.split('-').map(Number);
    owned.fill(1, first, last! + 1);
  }
  return owned.reduce((sum, isOwned) => sum + isOwned, 0);
}
