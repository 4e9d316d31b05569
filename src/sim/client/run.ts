/**
 * Runs the real client, with its HTTP/2 connections, against a model of a cluster in virtual time. It checks the rules for
 * a server that stalls (docs/design/protocols.md#a-server-that-stalls).
 */
import { Violation } from '../violation.ts';
import { badNode, cutOff, idleSession, largeWrites, lateCopies, writesOnly } from './bad-node.ts';
import {
  distant,
  distantFollower,
  growingQueue,
  narrowLink,
  overload,
  pausedApplication,
  sharedFault,
  slowedLink,
} from './healthy.ts';
import { World } from './world.ts';

export const clientEpisodes: Readonly<Record<string, (world: World) => Promise<void>>> = {
  'a bad node': badNode,
  'a node that is cut off': cutOff,
  'a node that only writes': writesOnly,
  'large writes to a bad node': largeWrites,
  'an idle session': idleSession,
  'late copies': lateCopies,
  'a distant cluster': distant,
  'a distant follower': distantFollower,
  'a narrow link': narrowLink,
  'a link that becomes slow': slowedLink,
  'an overload': overload,
  'a growing queue': growingQueue,
  'a shared fault': sharedFault,
  'a paused application': pausedApplication,
};

export interface ClientRunResult {
  readonly violation: Violation | undefined;
  /** The start and the duration of each call, in milliseconds. */
  readonly timings: readonly (readonly number[])[];
}

/** Plays one episode. It replaces the clock and the sockets of this process, so nothing else may run in the meantime. */
export async function simulateClient({ seed, episode }: { seed: number; episode: string }): Promise<ClientRunResult> {
  const world = new World(seed);
  const { application, cluster } = world;
  let violation: Violation | undefined;
  try {
    await clientEpisodes[episode]!(world);
    application.checkData(cluster);
  } catch (error) {
    if (!(error instanceof Violation)) throw error;
    violation = error;
  } finally {
    await world.close();
  }
  return { violation, timings: application.calls.map(({ startMs, tookMs }) => [startMs, tookMs]) };
}
