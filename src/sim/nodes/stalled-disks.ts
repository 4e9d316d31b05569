import { RespError, toDcacheError } from '#protocol';
import { ask } from '../platform/ask.ts';
import { Violation } from '../violation.ts';
import type { DriverCluster } from './cluster.ts';
import type { Member } from './member.ts';
import { textOf } from './requests.ts';

/** The options of the runs with `--stalls`. */
export const stallRuns = {
  isDurable: true,
  faults: ['stalled disks', 'stalled disks', 'stalled disks', 'flap', 'heal'],
  durationMs: 20_000,
  faultEveryMs: 1_000,
} as const;

/** The time within which the manual promises a reply or an error, in milliseconds of the node's clock. */
const maxReplyMs = 45_000;
/** Each is longer than one more timeout of a node: for reads, requests, proposals, unknown outcomes, and all of them. */
const hangsMs = [3_000, 7_000, 12_000, 14_000, 17_000, 25_000, 50_000];
const items = ['a', 'b', 'c'];
const addScript = "return redis.call('INCR', KEYS[1])";

type Outcome = { readonly reply: unknown } | 'nothing' | 'unknown';

/**
 * The disks of all followers hang, or those of all nodes. The followers still answer heartbeats, so the leader stays with entries
 * that it cannot commit. Meanwhile, each node gets commands that must not run twice, and that must end in time.
 */
export class StalledDisks {
  readonly #cluster: DriverCluster;
  #count = 0;
  /** The number of stalls whose results are still to be checked. */
  open = 0;

  constructor(cluster: DriverCluster) {
    this.#cluster = cluster;
  }

  /** Returns false if the fault is not possible in the current state. */
  make(): boolean {
    const leader = this.#cluster.leader()?.member;
    if (!this.#cluster.settings.isDurable || !leader || this.open > 0) return false;
    this.open++;
    this.#cluster.watch(this.#stall(leader).finally(() => this.open--));
    return true;
  }

  async #stall(leader: Member): Promise<void> {
    const { scheduler } = this.#cluster;
    const members = this.#cluster.staying();
    const names = members.map(() => `stall${++this.#count}`);
    const filled = await Promise.all(names.map((name) => this.#send(leader, 'rpush', name, ...items)));
    if (filled.some((outcome) => typeof outcome === 'string')) return;
    const hangMs = scheduler.pick(hangsMs);
    const sparesLeader = scheduler.chance(0.8);
    for (const member of members) if (member !== leader || !sparesLeader) member.hangDisk(hangMs);
    const ended = this.#pause(hangMs + 5_000);
    await Promise.all(members.map((member, at) => this.#use(member, names[at]!, ended)));
  }

  /** Takes an item and counts through this node. Afterwards, the data must agree with the replies. */
  async #use(member: Member, list: string, ended: Promise<void>): Promise<void> {
    const { scheduler } = this.#cluster;
    const counter = `${list}:count`;
    // Only the first entries of a stall are appended. Later commands are refused.
    await this.#pause(scheduler.pick([0, 0, 0, 1_000, 11_000]));
    const [popped, ...added] = await Promise.all([
      this.#send(member, 'blpop', list, String(scheduler.pick([1, 4, 11]))),
      this.#send(member, 'eval', addScript, '1', counter),
      this.#send(member, 'incr', counter),
    ]);
    await ended;
    const [length, count] = [await this.#read('llen', list), await this.#read('get', counter)];
    const hasNoItem = typeof popped === 'object' && !Array.isArray(popped.reply);
    this.#compare(`BLPOP through node ${member.id}`, hasNoItem ? [] : [popped], items.length - Number(length));
    this.#compare(`a script and INCR through node ${member.id}`, added, Number(textOf(count, '0')));
    this.#cluster.count('stall checked');
    await this.#send(member, 'del', list, counter);
  }

  #compare(what: string, outcomes: readonly Outcome[], effects: number): void {
    const min = outcomes.filter((outcome) => typeof outcome === 'object').length;
    const max = outcomes.filter((outcome) => outcome !== 'nothing').length;
    if (effects < min || effects > max)
      throw new Violation('linearizability', `${what} took effect ${effects} times, and not ${min} to ${max} times`);
  }

  async #read(name: string, key: string): Promise<unknown> {
    for (; ; await this.#pause(500)) {
      const outcome = await this.#send(this.#cluster.scheduler.pick(this.#cluster.staying()), name, key);
      if (typeof outcome === 'object') return outcome.reply;
    }
  }

  #send({ id, node, process }: Member, ...[name, ...args]: [string, ...string[]]): Promise<Outcome> {
    if (!node || !process) return Promise.resolve('nothing');
    return new Promise((resolve) => {
      const late = new Violation('liveness', `${name} has no reply from node ${id} after ${maxReplyMs} ms`);
      const cancel = process.clock.after(maxReplyMs, () => this.#cluster.fail(late));
      const forget = process.onEnd(() => resolve('unknown'));
      const end = (outcome: Outcome): void => {
        cancel();
        forget();
        resolve(outcome);
      };
      process.post(() =>
        ask(node.connect(), name, ...args).then(
          (reply) => end({ reply }),
          (error: unknown) => end(isUnknown(error) ? 'unknown' : 'nothing'),
        ),
      );
    });
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => void this.#cluster.scheduler.after(ms, resolve));
  }
}

function isUnknown(error: unknown): boolean {
  return error instanceof RespError
    ? error.message.startsWith('UNKNOWN')
    : toDcacheError(error).code === 'unknown-outcome';
}
