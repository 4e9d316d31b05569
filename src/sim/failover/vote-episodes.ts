import { EntryType, MessageType } from '#raft';
import type { Episode } from './episodes.ts';
import type { Instance } from './instance.ts';
import type { Site } from './site.ts';
import { isolate, leaderOf, scaleTo, withoutVote } from './steps.ts';

/** Long enough for a vote of the backup, and too short for a claim. In milliseconds. */
const apartMs = 4_000;

/** Episodes that tempt the backup to vote for the wrong one of two instances. Random faults hardly find these orders. */
export const voteEpisodes: Readonly<Record<string, Episode>> = {
  /** The log of the follower ends near a change of the voters, and the last record tells nothing about that change. */
  async 'interrupted change'(site) {
    const change = site.choose('change', ['promotion', 'demotion', 'removal', 'vote']);
    const offset = site.choose('offset', [-1, 0, 1]);
    const knowsCommit = site.choose('knowsCommit', [true, false]);
    const losesPower = site.choose('losesPower', site.isDurable ? [false, true] : [false]);
    const all = await scaleTo(site, change === 'removal' ? 3 : 2);
    const leader = leaderOf(site);
    const [follower, third] = all.filter((one) => one !== leader) as [Instance, Instance?];
    if (change === 'promotion') await withoutVote(site, follower);
    for (const { folder } of all) folder.maxSyncMs = 30;
    const hasEnded = limitLog(site, leader, follower, offset, knowsCommit);
    follower.reach = 'down';
    if (change === 'vote') site.move([follower], site.newId());
    else (third ?? follower).node!.localNode.announce({ declinesVote: change !== 'promotion' });
    // Writes follow the change in the same sync. Without them, the commit of the change is not stored.
    site.isIdle = losesPower;
    for (const endMs = site.scheduler.nowMs + apartMs; !hasEnded() && site.scheduler.nowMs < endMs; await site.sleep(4))
      if (!losesPower && change !== 'vote') void site.write(leader);
    site.move(all, 0);
    if (!losesPower) void site.write(leader);
    await site.sleep(losesPower ? 4 : 400);
    isolate(site, third ? [leader, third] : [leader]);
    if (losesPower) {
      leader.cutPower();
      leader.start();
    }
    site.isIdle = false;
    follower.reach = 'good';
    await site.sleep(apartMs);
    return 'nothing';
  },
  /** One of two instances crashes, and the other continues alone and then crashes too. The outdated disk returns first. */
  async 'outdated disk'(site) {
    if (!site.isDurable) return undefined;
    const [outdated, newer] = (await scaleTo(site, 2)) as [Instance, Instance];
    const wasKilled = site.choose('wasKilled', [true, false]);
    if (wasKilled) outdated.kill();
    else site.move([outdated], site.newId());
    // Only the record of the vote exists, or later records too.
    const isVoteLast = site.choose('isVoteLast', [true, false]);
    outdated.reach = 'down';
    await site.until(
      'it continues alone',
      apartMs,
      () => newer.node!.replica.log.status().confState.voters.length === 1,
    );
    if (!isVoteLast) await site.sleep(apartMs);
    newer.reach = 'down';
    await site.write(newer);
    newer.kill();
    for (const one of [outdated, newer]) one.reach = 'good';
    site.move([outdated], 0);
    if (wasKilled) outdated.start();
    await site.sleep(50_000);
    if (site.choose('isNewerGone', [false, true])) {
      await site.until('the outdated disk resumes', 25_000, () => outdated.isReady);
      return 'tail';
    }
    newer.start();
    return 'nothing';
  },
  /** Both ask at about the same time. The winner loses the object store, so its vote stays the last record. */
  async 'race for the vote'(site) {
    const all = await scaleTo(site, 2);
    const { leaderTerm } = leaderOf(site).node!.replica.log;
    site.bucket.latencyMs = site.choose('storeMs', [0, 100, 300]);
    site.move([all[0]!], site.newId());
    site.rewrite = (message, sender) => {
      if (message.type === MessageType.append && message.term > leaderTerm) sender.reach = 'down';
      return message;
    };
    await site.sleep(apartMs);
    return 'nothing';
  },
  /** The answer of the object store arrives after an ordinary election, when its receiver is a candidate again. */
  async 'late vote'(site) {
    const all = await scaleTo(site, 2);
    const [late, other] = all as [Instance, Instance];
    other.reach = 'down';
    site.move([other], site.newId());
    site.rewrite = (message, sender) => {
      if (sender === late && message.type === MessageType.vote)
        late.answersHeldUntilMs ||= site.scheduler.nowMs + 3_000;
      return message;
    };
    await site.until('it asks the backup', apartMs, () => late.answersHeldUntilMs > 0);
    late.reach = 'down';
    site.move(all, 0);
    await site.waitFor(1_500, () => all.every(({ node }) => node!.replica.hasLeader));
    site.rewrite = (message) =>
      message.type === MessageType.preVote || message.type === MessageType.preVoteResponse ? message : undefined;
    await site.sleep(late.answersHeldUntilMs - site.scheduler.nowMs);
    site.move([other], site.newId());
    other.reach = 'good';
    await site.sleep(apartMs / 2);
    return 'nothing';
  },
};

/**
 * Lets the log of the follower end `offset` entries after the next change of the voters, as if each entry had its own
 * message. The leader loses the object store at that change. Returns whether it has sent all these entries.
 */
function limitLog(
  site: Site,
  leader: Instance,
  follower: Instance,
  offset: number,
  knowsCommit: boolean,
): () => boolean {
  let lastIndex = Number.POSITIVE_INFINITY;
  let sentIndex = 0;
  site.rewrite = (message) => {
    const { type, to, index, entries, commit } = message;
    if (to !== follower.folder.raftId || (type !== MessageType.append && type !== MessageType.heartbeat))
      return message;
    const change = entries.find((entry) => entry.type !== EntryType.normal);
    if (change) {
      lastIndex = Math.min(lastIndex, change.index + offset);
      leader.reach = 'down';
    }
    sentIndex = Math.max(sentIndex, entries.at(-1)?.index ?? 0);
    if (type === MessageType.append && index > lastIndex) return undefined;
    return {
      ...message,
      entries: entries.filter((entry) => entry.index <= lastIndex),
      commit: Math.min(commit, knowsCommit ? lastIndex : lastIndex - 1),
    };
  };
  return () => sentIndex >= lastIndex;
}
