/** Episodes in which no node is better than another, so that moving a call would only add load. */
import { Violation } from '../violation.ts';
import { sessionTtlMs, type World } from './world.ts';

/** The client's default timeout. */
const timeoutMs = 10_000;

function checkAtMost(what: string, count: number, limit: number): void {
  if (count > limit) throw new Violation('disturbed', `${what}: ${count}, but the limit is ${Math.floor(limit)}`);
}

/** Waits for the running calls, and checks that each was sent once. */
async function checkUndisturbed(world: World, maxProbes: number): Promise<void> {
  const { cluster, application } = world;
  await world.pass(timeoutMs);
  application.checkCalls(timeoutMs);
  checkAtMost('repeated writes', cluster.repeatCount, 0);
  checkAtMost('requests', cluster.callCount, application.calls.length);
  checkAtMost('probes', cluster.probeCount, maxProbes);
}

/** All nodes are far away, and the session expires once. */
export async function distant(world: World): Promise<void> {
  const { scheduler, cluster, application } = world;
  const delayMs = scheduler.between(50, 150);
  for (const node of cluster.nodes) node.delayMs += delayMs;
  await world.warmUp();
  await world.pass(2 * sessionTtlMs);
  await world.finish(application.increment('first'));
  for (let count = 0; count < 60; count++) await world.finish(application.read('first'));
  await checkUndisturbed(world, 12 * cluster.nodes.length);
}

/** One follower is far away. The client may leave it at first, but must learn its distance. */
export async function distantFollower(world: World): Promise<void> {
  const { scheduler, cluster, application } = world;
  cluster.nodes.find((node) => node !== cluster.leader)!.delayMs = scheduler.between(130, 240);
  await world.warmUp();
  for (let count = 0; count < 100; count++) await world.finish(application.read('first'), world.sleep(50));
  application.checkCalls(timeoutMs);
  checkAtMost('repeated requests', cluster.callCount - application.calls.length, 3);
}

/** Large values pass a link of 0.5 to 8 Mbit/s, singly or several at a time. Each round takes up to four seconds. */
export async function narrowLink(world: World): Promise<void> {
  const { scheduler, application, uplink, downlink } = world;
  const bytesPerMs = scheduler.pick([60, 125, 300, 1_000]);
  const keys = Array.from({ length: scheduler.pick([1, 1, 8]) }, (_, at) => `large${at}`);
  const bytes = Math.floor(Math.min(600_000, bytesPerMs * scheduler.between(500, 4_000)) / keys.length);
  await world.warmUp();
  uplink.bytesPerMs = bytesPerMs;
  downlink.bytesPerMs = bytesPerMs;
  const rounds = 5;
  for (let round = 0; round < rounds; round++) {
    await world.finish(...keys.map((key) => application.upload(key, bytes)));
    await world.finish(...keys.map((key) => application.download(key, bytes)));
  }
  application.checkCalls(timeoutMs);
  checkAtMost('bytes', uplink.carriedBytes + downlink.carriedBytes, 1.12 * 2 * rounds * keys.length * bytes);
}

/** A link loses most of its bandwidth after the client has measured it. Writes may be repeated, but must succeed. */
export async function slowedLink(world: World): Promise<void> {
  const { scheduler, cluster, application, uplink } = world;
  const bytes = scheduler.pick([50_000, 200_000]);
  await world.warmUp();
  for (const _ of cluster.nodes) await world.finish(application.upload('large', bytes));
  uplink.bytesPerMs = bytes / scheduler.between(500, 1_500);
  for (const _ of cluster.nodes) await world.finish(application.upload('large', bytes));
  application.checkCalls(timeoutMs);
}

/** Each node gets about twice the requests that it can serve. */
export async function overload(world: World): Promise<void> {
  const { scheduler, cluster, application } = world;
  await world.warmUp();
  for (const node of cluster.nodes) node.workMs = { read: 10 * cluster.nodes.length, write: 20 };
  const isWriting = scheduler.chance(0.5);
  await world.load(1_500, 200, () => {
    const key = `k${application.calls.length}`;
    return isWriting && scheduler.chance(0.5) ? application.increment(key) : application.read(key);
  });
  await world.pass(timeoutMs);
  application.checkCalls(timeoutMs);
  checkAtMost('repeated writes', cluster.repeatCount, 0);
  checkAtMost('probes', cluster.probeCount, 30);
  checkAtMost('requests', cluster.callCount, 1.05 * application.calls.length);
}

/** Other clients make one follower's queue longer and longer. Its calls stay, because it keeps replying. */
export async function growingQueue(world: World): Promise<void> {
  const { scheduler, cluster, application } = world;
  const node = cluster.nodes.find((one) => one !== cluster.leader)!;
  await world.warmUp();
  for (let waitMs = scheduler.between(20, 40); waitMs < 1_800;) {
    const { callCount } = node;
    node.freeAtMs = scheduler.nowMs + waitMs;
    await world.finish(application.read('first'));
    if (node.callCount > callCount) waitMs *= 1.3;
    checkAtMost('requests', cluster.callCount, application.calls.length);
  }
  application.checkCalls(timeoutMs);
}

/** All disks are slow, or all nodes freeze together. */
export async function sharedFault(world: World): Promise<void> {
  const { scheduler, cluster, application } = world;
  await world.warmUp();
  cluster.rejectsProbes = scheduler.chance(0.3);
  if (scheduler.chance(0.5)) cluster.commitMs = scheduler.between(300, 1_500);
  else for (const node of cluster.nodes) node.process.close();
  await world.load(2_500, 20, () => application.callAtRandom(1_000));
  for (const node of cluster.nodes) node.process.open();
  await checkUndisturbed(world, 12 * cluster.nodes.length);
}

/** The application's own process pauses while calls are running. Afterwards, it is idle and runs no timers. */
export async function pausedApplication(world: World): Promise<void> {
  const { scheduler, application, host } = world;
  await world.warmUp();
  for (let count = 0; count < 5; count++) {
    await world.load(scheduler.between(0, 100), 100, () => application.callAtRandom(1_000));
    application.callAtRandom(1_000);
    host.pause();
    await world.pass(scheduler.between(200, 2_000));
    host.resume();
  }
  await checkUndisturbed(world, 0);
  await world.pass(60_000);
  const { timerCount } = host;
  await world.pass(60_000);
  checkAtMost('timers of an idle client', host.timerCount - timerCount, 0);
}
