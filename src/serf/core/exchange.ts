import type { Intents } from './intents.ts';
import type { SerfState } from './message.ts';
import type { QueryHandler } from './query-handler.ts';
import type { Roster } from './roster.ts';
import type { UserEvents } from './user-events.ts';

/** The Serf components whose state two members exchange in a push/pull (a full state sync). */
export interface UpperLayer {
  readonly roster: Roster;
  readonly intents: Intents;
  readonly events: UserEvents;
  readonly queries: QueryHandler;
}

/** Returns this member's state. */
export function makeSerfState({ roster, intents, events, queries }: UpperLayer): SerfState {
  return {
    lTime: intents.clock.time,
    eventLTime: events.clock.time,
    queryLTime: queries.clock.time,
    statusLTimes: roster.statusLTimes(),
    leftMembers: roster.withStatus('left').map((member) => member.name),
    events: events.slots(),
  };
}

/** Merges another member's state. If `ignoreOldEvents` is set, events that predate the join are not delivered. */
export function mergeSerfState(state: SerfState, layer: UpperLayer, ignoreOldEvents: boolean): void {
  const { intents, events, queries } = layer;
  // The other member's clock shows its next time, so the last time it has seen is one less.
  if (state.lTime > 0) intents.clock.witness(state.lTime - 1);
  if (state.eventLTime > 0) events.clock.witness(state.eventLTime - 1);
  if (state.queryLTime > 0) queries.clock.witness(state.queryLTime - 1);
  const departedNames = new Set(state.leftMembers);
  for (const node of departedNames) {
    // The state does not include the leave intent, so recreate it with a time after the member's last known status.
    const lTime = (state.statusLTimes.get(node) ?? 0) + 1;
    intents.apply({ type: 'leave', lTime, node, prune: false });
  }
  for (const [node, lTime] of state.statusLTimes)
    if (!departedNames.has(node)) intents.apply({ type: 'join', lTime, node });
  if (ignoreOldEvents) events.ignoreBefore(state.eventLTime);
  for (const slot of state.events) {
    if (slot === undefined) continue;
    const { lTime } = slot;
    for (const { name, payload } of slot.events)
      events.receive({ type: 'user-event', lTime, name, payload, coalesce: false }, undefined);
  }
}
