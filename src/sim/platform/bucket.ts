import { BackupError, type Content, type ObjectStorage } from '#server/simulation';
import type { Scheduler } from '../scheduler.ts';
import type { VirtualProcess } from './process.ts';

/** How the storage treats one instance. `lossy` loses some requests and some answers. `stalls` holds the next write for 15 s. */
export type Reach = 'good' | 'slow' | 'lossy' | 'stalls' | 'down';

export interface BucketUser {
  reach: Reach;
  /** Additional time for each record that it writes, as for many megabytes. In milliseconds. */
  recordMs: number;
  /** No answer arrives before this time. */
  answersHeldUntilMs: number;
}

type Objects = Map<string, Uint8Array>;
type Send = <Result>(run: () => Result, written?: string) => Promise<Result>;

/** Object storage in memory. A request takes effect at one moment between its sending and its answer, also if its sender has died. */
export class Bucket {
  readonly objects: Objects = new Map();
  /** Additional time for each request, in milliseconds. */
  latencyMs = 0;
  readonly #scheduler: Scheduler;

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  /** The present objects, without delays or faults. */
  frozen(): ObjectStorage {
    return storageOn(new Map(this.objects), async (run) => run());
  }

  /** `onWrite` is called before each object is stored. */
  connect(user: BucketUser, process: VirtualProcess, onWrite: (name: string) => void): ObjectStorage {
    const scheduler = this.#scheduler;
    const send: Send = (run, written) =>
      new Promise((resolve, reject) => {
        if (process.isEnded) return;
        const { reach } = user;
        const wayMs = (): number => this.latencyMs / 2 + scheduler.between(1, reach === 'slow' ? 700 : 20);
        const isLost = (): boolean => reach === 'down' || (reach === 'lossy' && scheduler.chance(0.1));
        const answer = (give: () => void): void =>
          void scheduler.after(Math.max(wayMs(), user.answersHeldUntilMs - scheduler.nowMs), () => process.post(give));
        const fail = (): void => reject(new BackupError('storage', 'the storage gives no answer'));
        const isRecord = written?.startsWith('log/');
        const stalls = reach === 'stalls' && isRecord;
        if (stalls) user.reach = 'good';
        scheduler.after(stalls ? 15_000 : wayMs() + (isRecord ? user.recordMs : 0), () => {
          if (stalls || isLost()) return answer(fail);
          const result = run();
          answer(isLost() ? fail : () => resolve(result));
        });
      });
    return storageOn(this.objects, send, onWrite);
  }
}

function storageOn(objects: Objects, send: Send, onWrite?: (name: string) => void): ObjectStorage {
  const write = (name: string, { chunks }: Content, replaces: boolean): Promise<boolean> => {
    const bytes = Buffer.concat(chunks);
    return send(() => {
      if (!replaces && objects.has(name)) return false;
      onWrite?.(name);
      objects.set(name, bytes);
      return true;
    }, name);
  };
  return {
    url: 'sim://backup',
    get: (name) => send(() => objects.get(name)),
    put: async (name, content) => void (await write(name, content, true)),
    create: (name, content) => write(name, content, false),
    delete: (name) => send(() => void objects.delete(name)),
    async *list(folder, after = '') {
      const names = await send(() => [...objects.keys()].filter((name) => name.startsWith(`${folder}/`)));
      const files = names.map((name) => name.slice(folder.length + 1));
      yield* files.filter((file) => file > after).sort();
    },
  };
}
