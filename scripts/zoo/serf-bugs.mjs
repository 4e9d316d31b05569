// Bugs in leaving a gossip pool. `src/serf/test/simulation/leaves.ts` finds them.
export const serfBugs = [
  {
    name: 'death-overtakes-the-intent',
    story: 'the leave intent is only gossiped, so a member gets the death message first and reports a failure',
    file: 'serf/core/leaving.ts',
    edits: [
      ["swim.sendToPeers({ type: 'user', body: intent });", ''],
      ['() => timers.at(Math.max(timers.nowMs, earliestMs), afterIntent)', 'afterIntent'],
    ],
  },
  {
    name: 'only-gossips-its-death',
    story: 'gossip spends the death message on members that have left, and the others keep listing the member',
    file: 'serf/core/swim.ts',
    edits: [['this.sendToPeers(this.#claims.announceLeave(done));', 'this.#claims.announceLeave(done);']],
  },
].map((bug) => ({ ...bug, simulation: 'leaves' }));
