import { test } from 'node:test';
import { timeoutScale } from '#base';
import { type Availability, ServingMonitor } from '#protocol/commands';
import { checkRecordedReplies, turn } from '#testing';
import { HandNode, handSocket } from '../test/hand-node.ts';

const availabilities: Availability[] = [
  { kind: 'normal' },
  { kind: 'electing' },
  { kind: 'failing-over', reason: 'a failover is running' },
  { kind: 'unavailable', reason: 'another cluster serves' },
];
/** These commands are sent while the node serves, and are still waiting when its state changes. */
const earlier = ['SUBSCRIBE early', 'BLPOP list 0'];
const later = ['GET a', 'SET a 1', 'PING', 'PUBLISH c m', 'WATCH a', 'SUBSCRIBE late', 'ECHO a', 'CLUSTER SHARDS'];

async function repliesIn(kind: string, phase: string, availability: Availability, health: string): Promise<string[]> {
  const node = new HandNode();
  const facts = { hasLeader: true, stuck: undefined as string | undefined };
  const serving = new ServingMonitor({
    clock: node.clock,
    phase: phase === 'starting' ? 'starting' : 'open',
    isCaughtUp: () => phase !== 'behind',
    hasLeader: () => facts.hasLeader,
    whyStuck: () => facts.stuck,
    checkTransient: kind === 'embedded' ? () => true : undefined,
  });
  const status = () => ({ id: 'n', servers: [], rpcAddr: 'a:1' }) as never;
  const api = node.openApi({ serving, status, holdsCommands: () => kind === 'embedded' });
  const send = (line: string): (() => string) => {
    const { socket, send: sendLine, received } = handSocket();
    api.accept(socket);
    void sendLine(line);
    return () =>
      `${received().split('\r\n')[0] || 'waits'}${socket.writableEnded || socket.destroyed ? ', closed' : ''}`;
  };
  serving.start();
  const replies = earlier.map(send);
  await turn(8);
  if (phase === 'closed') serving.close();
  facts.hasLeader = health === 'healthy' || health === 'stuck';
  if (health === 'stuck') facts.stuck = 'its disk is full';
  serving.setAvailability(availability);
  serving.update();
  if (health === 'cut-off') node.clock.pass(3_000 * timeoutScale);
  replies.push(...later.map(send));
  await turn(8);
  await node.commitAll();
  return replies.map((reply) => reply());
}

test('each kind of Redis command gets the recorded reply in each state of a node', async () => {
  const rows: [string, Promise<string[]>][] = [];
  for (const kind of ['server', 'embedded'])
    for (const phase of ['starting', 'behind', 'ready', 'closed'])
      for (const availability of availabilities)
        for (const health of ['healthy', 'leaderless', 'cut-off', 'stuck'])
          rows.push([`${kind} ${phase} ${availability.kind} ${health}`, repliesIn(kind, phase, availability, health)]);
  await checkRecordedReplies(new URL('admission.txt', import.meta.url), [...earlier, ...later], rows);
});
