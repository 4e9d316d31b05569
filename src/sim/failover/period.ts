import type { CacheAction } from '../checker/cache-model.ts';
import { judgeCache } from '../checker/judge-cache.ts';
import { HistoryRecorder } from '../history.ts';
import { textOf } from '../nodes/requests.ts';
import { ask } from '../platform/ask.ts';
import type { SimulatedNode } from '../platform/simulated-node.ts';
import type { Scheduler } from '../scheduler.ts';
import { Violation } from '../violation.ts';

/**
 * What the applications see during one episode. Each period has its own keys, so that a reported loss of writes excuses
 * only the history of its own period.
 */
export class Period {
  readonly history: HistoryRecorder<CacheAction>;
  /** Each element of `jobs` is pushed once. Only transactions under WATCH change `balance`. */
  readonly keys: Readonly<Record<'counter' | 'balance' | 'lock' | 'jobs', string>>;
  /** Describes a confirmed message that a connected subscriber has missed. */
  missedMessage: string | undefined;

  constructor(scheduler: Scheduler, id: number) {
    this.history = new HistoryRecorder(() => scheduler.nowMs);
    this.keys = { counter: `counter${id}`, balance: `balance${id}`, lock: `lock${id}`, jobs: `jobs${id}` };
  }

  /** Reads the final state from `node`. Throws a `Violation`. */
  async judge(node: SimulatedNode, database: number, mayHaveLost: boolean): Promise<void> {
    const { history } = this;
    const client = node.connect();
    if (database !== 0 && (await ask(client, 'exists', ...Object.values(this.keys))) !== 0)
      throw new Violation('protocol', `a client of database ${database} has written to database 0`);
    await ask(client, 'select', String(database));
    const { jobs, ...strings } = this.keys;
    const length = history.invoke('last', jobs, [{ f: 'get', key: jobs }]);
    const pushed = ((await ask(client, 'lrange', jobs, '0', '-1')) as Uint8Array[]).map((job) => textOf(job));
    const repeated = pushed.find((job, at) => pushed.indexOf(job) !== at);
    if (repeated) throw new Violation('repeated-command', `the job ${repeated} was pushed twice`);
    if (mayHaveLost) return;
    history.ok(length, [{ f: 'get', key: jobs, value: String(pushed.length || 'nil') }]);
    for (const key of Object.values(strings)) {
      const read = history.invoke('last', key, [{ f: 'get', key }]);
      history.ok(read, [{ f: 'get', key, value: textOf(await ask(client, 'get', key)) }]);
    }
    const fault = judgeCache(history.operations(), (key) => Object.values(this.keys).includes(key));
    if (fault) throw new Violation('linearizability', fault.message);
  }
}
