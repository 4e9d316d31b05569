/** Episodes in which one node has a fault, and the client must leave it. */
import { Violation } from '../violation.ts';
import type { Node } from './cluster.ts';
import { sessionTtlMs, type World } from './world.ts';

/** The longest time that a call may take, including an election. */
const maxCallMs = 2_000;

function breakOne({ scheduler, cluster }: World): Node {
  const node = scheduler.chance(0.5) ? cluster.leader! : scheduler.pick(cluster.nodes);
  cluster.break(node, scheduler.pick(['frozen', 'cut off', 'hung disk'] as const));
  return node;
}

/** No call fails, later calls avoid the node, and they return to it after its repair. */
export async function badNode(world: World): Promise<void> {
  const { scheduler, cluster, application } = world;
  const keyCount = scheduler.pick([2, 1_000]);
  const perSecond = scheduler.pick([10, 40, 100]);
  const call = (): void => application.callAtRandom(keyCount);
  await world.warmUp();
  await world.load(scheduler.between(0, 500), perSecond, call);
  const node = breakOne(world);
  await world.load(maxCallMs, perSecond, call);
  // A node is avoided only after a read has waited for it.
  await world.warmUp();
  if (cluster.repeatCount > 0) application.forgiveLostReads();
  const avoidedAtMs = scheduler.nowMs;
  await world.load(5_000, 20, call);
  application.checkCalls(100, avoidedAtMs, scheduler.nowMs - 100);
  cluster.repair(node);
  await world.load(6_000, 5, call);
  const { callCount } = node;
  await world.warmUp();
  if (node.callCount === callCount) throw new Violation('liveness', 'the client still avoids the repaired node');
  await world.pass(maxCallMs);
  application.checkCalls(maxCallMs);
}

/** A node that is cut off still serves a stream of local reads, whose replies must not hide the other calls. */
export async function cutOff(world: World): Promise<void> {
  const { scheduler, cluster, application } = world;
  await world.warmUp();
  cluster.break(scheduler.pick(cluster.nodes), 'cut off');
  const call = (): Promise<void> => application.increment(`k${application.calls.length}`);
  for (const _ of cluster.nodes) void (scheduler.chance(0.5) ? call() : application.read('first'));
  await world.load(maxCallMs + 100, 200, () => application.readLocally());
  await world.pass(maxCallMs);
  application.checkCalls(maxCallMs);
}

/** A node stops serving reads while it completes a stream of writes, whose replies must not end its avoidance. */
export async function writesOnly(world: World): Promise<void> {
  const { scheduler, cluster, application } = world;
  await world.warmUp();
  cluster.leader!.fault = 'hung disk';
  cluster.commitMs = 30;
  const call = (): Promise<void> => {
    void application.increment(`w${application.calls.length}`);
    return application.read('first');
  };
  await world.load(1_000, 100, call);
  const avoidedAtMs = scheduler.nowMs;
  await world.load(1_000, 100, call);
  await world.pass(maxCallMs);
  application.checkCalls(maxCallMs);
  application.checkCalls(100, avoidedAtMs);
  if (cluster.repeatCount > 0) throw new Violation('disturbed', `${cluster.repeatCount} running writes were repeated`);
}

/** Large writes move too, once the client has measured its link. */
export async function largeWrites(world: World): Promise<void> {
  const { scheduler, cluster, application, uplink } = world;
  const bytes = scheduler.pick([100_000, 1_000_000]);
  uplink.bytesPerMs = 100_000;
  await world.warmUp();
  // Without discovery, writes go to all nodes in turn.
  const write = (): Promise<void> =>
    world.finish(...cluster.nodes.map(({ port }) => application.upload(`k${port}`, bytes)));
  await write();
  breakOne(world);
  await write();
  application.checkCalls(maxCallMs);
}

/** The first write after a pause meets a bad node, at about the time when its session expires or later. */
export async function idleSession(world: World): Promise<void> {
  const { scheduler, application } = world;
  await world.warmUp();
  await world.finish(application.increment('k'));
  await world.pass(sessionTtlMs + scheduler.pick([-100, 1_000]));
  breakOne(world);
  await world.finish(application.increment('k'), application.increment('other'));
  application.checkCalls(maxCallMs);
}

/** A frozen node wakes with old copies of writes, whose session is still in use, has expired or was replaced. */
export async function lateCopies(world: World): Promise<void> {
  const { scheduler, cluster, application } = world;
  const write = (): Promise<void> => world.finish(...['a', 'a', 'b', 'c'].map((key) => application.increment(key)));
  await world.warmUp();
  const node = cluster.leader!;
  cluster.break(node, 'frozen');
  await write();
  await world.pass(scheduler.pick([0, 1, 20]) * (sessionTtlMs + 1_000));
  if (scheduler.chance(0.5)) await write();
  cluster.repair(node);
  await world.pass(100);
  await write();
  application.checkCalls(maxCallMs);
}
