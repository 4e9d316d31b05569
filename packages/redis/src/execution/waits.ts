import { CommandType, noReply, nullArray, RespError, type RespReply } from '@dcache/protocol/commands';
import type { Change } from '@dcache/state';
import { nameOf } from '@dcache/state';
import { collectionOf } from '../command/collections.js';
import type { RespClient, RespServer, WaitPlan } from '../command/command.js';
import { bytesOf } from '../node/reply-bytes.js';

/** If the input of a client ends within this time after its command, the client has probably sent both together. In milliseconds. */
const togetherMs = 100;

interface Waiter {
  readonly plan: WaitPlan;
  readonly client: RespClient;
  /** Sends the reply. Can be called twice. */
  readonly end: (reply: RespReply) => void;
  /** Ends the wait with an error, unless it has ended. */
  readonly fail: (error: unknown) => void;
  hasEnded: boolean;
  /** A command for this client is on its way through the log. */
  isTaking: boolean;
  /** A key has changed while the command was on its way. */
  hasMissed: boolean;
  /** The reply if the command on its way finds nothing, because the wait has ended meanwhile. */
  last: { readonly reply: RespReply } | undefined;
  /** The first look at the keys, or the first command on its way, has found nothing. Redis would have blocked the client. */
  hasBlocked: boolean;
  /** The client gets no items any more, so those on their way return to their key. */
  isGone: boolean;
}

/** The clients that wait for a key, in the order of their arrival. */
interface Queue {
  readonly waiters: Set<Waiter>;
  /** The number of items that commands on their way take from this key. */
  taking: number;
}

/**
 * The clients of this node that wait for items in lists and sorted sets. When a change of a key has been applied here, a command
 * in the log takes the items for the client that has waited longest. If a client of another node was faster, it takes nothing, and
 * the client continues to wait. So each item goes to one client of the cluster.
 */
export class Waits {
  readonly #server: () => RespServer;
  readonly #queues = new Map<string, Queue>();
  /** Keys that have changed in this turn. Undefined means all. */
  readonly #changed = new Set<string | undefined>();
  #stopListening: (() => void) | undefined;

  constructor(server: () => RespServer) {
    this.#server = server;
  }

  /** Resolves with the reply when there are items, or when the time is over. Rejects with a `RespError`. */
  async wait(plan: WaitPlan, client: RespClient): Promise<RespReply> {
    const { cache, clock } = this.#server();
    const startMs = clock.monotonicMs();
    return new Promise((resolve, reject) => {
      let cancel = (): void => {};
      const stop = (): void => {
        if (waiter.hasEnded) return;
        waiter.hasEnded = true;
        cancel();
        this.#remove(waiter);
      };
      const waiter: Waiter = {
        plan,
        client,
        isTaking: false,
        hasMissed: false,
        last: undefined,
        hasEnded: false,
        hasBlocked: false,
        isGone: false,
        end: (reply) => {
          stop();
          resolve(reply);
        },
        fail: (error) => {
          stop();
          reject(error);
        },
      };
      const finish = (reply: RespReply): void => {
        waiter.last = { reply };
        if (!waiter.isTaking) waiter.end(reply);
      };
      client.waiting = {
        keys: plan.keys,
        unblock: (isError) =>
          finish(isError ? new RespError('UNBLOCKED client unblocked via CLIENT UNBLOCK') : nullArray),
        leave: (reason) => {
          // Redis answers at once if there are items, before it notices the end of the input.
          const isAnswered = reason === 'end-of-input' && clock.monotonicMs() - startMs < togetherMs;
          if (isAnswered && !waiter.hasBlocked) waiter.last = { reply: noReply };
          else {
            waiter.isGone ||= reason !== 'closing';
            finish(noReply);
          }
        },
      };
      const look = cache.look({}, (find) => {
        plan.begin?.({ find });
        // Throws for the first key that exists if it has another type.
        const ready = plan.keys.find((key) => collectionOf({ find }, key, plan.type));
        // Added in the same turn, so that no change can come between.
        if (!waiter.hasEnded) this.#add(waiter);
        return ready;
      });
      look.then((ready) => {
        if (ready) this.#serve(nameOf(ready), () => waiter.isTaking || block(waiter));
        else block(waiter);
        if (plan.timeoutMs > 0 && !waiter.hasEnded) cancel = clock.after(plan.timeoutMs, () => finish(nullArray));
      }, waiter.fail);
    });
  }

  #add(waiter: Waiter): void {
    for (const name of waiter.plan.keys.map(nameOf)) {
      let queue = this.#queues.get(name);
      if (!queue) {
        queue = { waiters: new Set(), taking: 0 };
        this.#queues.set(name, queue);
      }
      queue.waiters.add(waiter);
    }
    // Changes cost nothing while no client waits.
    this.#stopListening ??= this.#server().cache.listen((change) => this.#onChange(change));
  }

  #remove(waiter: Waiter): void {
    waiter.client.waiting = undefined;
    for (const name of waiter.plan.keys.map(nameOf)) {
      const queue = this.#queues.get(name);
      queue?.waiters.delete(waiter);
      if (queue?.waiters.size === 0) this.#queues.delete(name);
    }
    if (this.#queues.size > 0) return;
    this.#stopListening?.();
    this.#stopListening = undefined;
  }

  #onChange({ kind, key }: Change): void {
    if (kind === 'expire') return;
    const name = key.length === 0 ? undefined : nameOf(key);
    if (name !== undefined && !this.#queues.has(name)) return;
    // A listener must not call the cache.
    if (this.#changed.size === 0) setImmediate(() => this.#serveChanged());
    this.#changed.add(name);
  }

  #serveChanged(): void {
    const names = [...this.#changed];
    this.#changed.clear();
    for (const name of names.includes(undefined) ? [...this.#queues.keys()] : names) this.#serve(name!);
  }

  /** Takes items of a key for as many clients as it has items. Then calls `after`. */
  #serve(name: string, after: () => void = () => {}): void {
    const { cache } = this.#server();
    const look = cache.look({ level: 'local' }, (find) => {
      const queue = this.#queues.get(name);
      const found = find(Buffer.from(name, 'latin1'))?.collection;
      for (const { plan, fail } of [...(queue?.waiters ?? [])])
        if (plan.lost && plan.type !== found?.type) fail(plan.lost);
      if (!queue || !found) return;
      let left = found.size - queue.taking;
      for (const waiter of queue.waiters) {
        if (left <= 0) break;
        if (waiter.plan.type !== found.type) continue;
        if (waiter.isTaking) waiter.hasMissed = true;
        else {
          left -= waiter.plan.most;
          void this.#take(waiter, name, queue);
        }
      }
    });
    // Without local data, the next change tries again.
    look.then(after, after);
  }

  async #take(waiter: Waiter, name: string, queue: Queue): Promise<void> {
    const { plan, client } = waiter;
    const key = Buffer.from(name, 'latin1');
    waiter.isTaking = true;
    waiter.hasMissed = false;
    queue.taking += plan.most;
    let isFailed = false;
    try {
      const reply = plan.retry ? undefined : await this.#server().tracking.write(client, plan.take(key));
      const result = reply ? plan.toReply(key, reply) : await plan.retry!(client);
      if (result !== undefined && reply && waiter.isGone && plan.giveBack) {
        // An item is returned or sent, never both. Others may have filled the cache meanwhile.
        const atomic = { mayExceed: true, receipts: [] };
        const writes = [plan.giveBack(key, reply)];
        await this.#server().cache.write({ type: CommandType.transaction, checks: [], writes, atomic });
      } else if (result !== undefined) {
        client.openRoom().hold(bytesOf(result));
        waiter.end(result);
      }
    } catch (error) {
      waiter.fail(error);
      // The items may still be there, for the next client.
      isFailed = true;
    } finally {
      queue.taking -= plan.most;
      waiter.isTaking = false;
    }
    block(waiter);
    if (isFailed) this.#serve(name);
    else if (waiter.hasMissed && !waiter.hasEnded) for (const one of plan.keys) this.#serve(nameOf(one));
  }
}

/** There was nothing for the client. It waits, unless its wait has ended meanwhile. */
function block(waiter: Waiter): void {
  waiter.hasBlocked = true;
  if (waiter.last) waiter.end(waiter.last.reply);
}
