import { type DcacheError, RespError, toDcacheError } from '#protocol';
import type { CacheAction } from '../checker/cache-model.ts';
import type { HistoryRecorder } from '../history.ts';
import type { Member } from './member.ts';
import { type Request, type RequestWorld, randomRequest, type Seen } from './requests.ts';

export interface DriverClientWorld extends RequestWorld {
  readonly history: HistoryRecorder<CacheAction>;
  /** Called if an operation on these keys may take effect at any later time, or never. */
  leftOpen(keys: string): void;
  members(): readonly Member[];
  note(text: string): void;
  /** Whether clients must not write now. */
  isQuiet(): boolean;
  nextClient(): number;
  /** Counts the pending promises of nodes. The promises of an ended process need not settle. */
  waiting(change: 1 | -1): void;
}

const maxAttempts = 6;
/** Timeout of a client. Longer than that of a running node. */
const clientTimeoutMs = 8_000;

/** The result of an attempt: a response, a certain failure, or an unknown outcome. */
type Attempt = { readonly status: 'ok'; readonly answer: CacheAction } | { readonly status: 'nothing' | 'unknown' };

/** A client of the cache. Sends its requests to changing nodes, like through a load balancer. */
export class DriverClient {
  readonly #world: DriverClientWorld;
  readonly #seen: Seen = new Map();
  readonly #id: number;
  readonly #pauseMs: number;
  /** The last node that responded. */
  #node: Member | undefined;
  #isStopped = false;
  #isWorking = false;

  constructor(world: DriverClientWorld) {
    this.#world = world;
    this.#id = world.nextClient();
    this.#pauseMs = world.scheduler.pick([100, 300, 600]);
  }

  get isIdle(): boolean {
    return !this.#isWorking;
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Runs until `stop`. */
  async work(): Promise<void> {
    const { scheduler } = this.#world;
    this.#isWorking = true;
    while (!this.#isStopped) {
      await this.#sleep(scheduler.between(0, scheduler.chance(0.3) ? 5 : this.#pauseMs));
      if (!this.#world.isQuiet()) await this.send(randomRequest(this.#world, this.#seen));
    }
    this.#isWorking = false;
  }

  /**
   * Sends a request to `only` once if it is given, else to one node after the other. Returns false if there was no
   * response.
   */
  async send(request: Request, only?: Member): Promise<boolean> {
    const { scheduler, history, note, leftOpen } = this.#world;
    const operation = history.invoke(String(this.#id), request.keys, request.asked);
    let isCertain = true;
    for (let attempt = 0; attempt < (only === undefined ? maxAttempts : 1); attempt++) {
      const member = only ?? this.#target();
      const result = await this.#ask(member, request);
      if (result.status === 'ok') {
        this.#node = member;
        note(`client ${this.#id} at ${member.id}: ${JSON.stringify(result.answer)}`);
        history.ok(operation, result.answer);
        return true;
      }
      this.#node = undefined;
      if (result.status === 'unknown') {
        isCertain = false;
        if (!request.isRepeatable) break;
      }
      await this.#sleep(scheduler.between(2, 200));
    }
    // If every attempt certainly failed, the operation must have no effect.
    if (isCertain) history.fail(operation);
    else leftOpen(request.keys);
    return false;
  }

  #target(): Member {
    const { scheduler, members } = this.#world;
    const all = members();
    return this.#node !== undefined && all.includes(this.#node) && scheduler.chance(0.7)
      ? this.#node
      : scheduler.pick(all);
  }

  /** Waits for the response, the end of the node's process, or the timeout. */
  #ask(member: Member, request: Request): Promise<Attempt> {
    const { scheduler, note, waiting } = this.#world;
    const { process, node } = member;
    if (process === undefined || node === undefined) return Promise.resolve({ status: 'nothing' });
    return new Promise((resolve) => {
      let isWaiting = false;
      const finish = (attempt: Attempt): void => {
        if (isWaiting) waiting(-1);
        isWaiting = false;
        cancel();
        forget();
        resolve(attempt);
      };
      const cancel = scheduler.after(clientTimeoutMs, () => resolve({ status: 'unknown' }));
      const forget = process.onEnd(() => finish({ status: 'unknown' }));
      process.post(() => {
        isWaiting = true;
        waiting(1);
        request.send(node).then(
          (answer) => finish({ status: 'ok', answer }),
          (error: unknown) => {
            const { code, message } = codeOf(error);
            note(`client ${this.#id} gets ${code} from ${member.id}: ${message}`);
            finish({ status: code === 'unknown-outcome' || code === 'session-expired' ? 'unknown' : 'nothing' });
          },
        );
      });
    });
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.#world.scheduler.after(ms, resolve);
    });
  }
}

/** The error code, for errors of any protocol. */
function codeOf(error: unknown): Pick<DcacheError, 'code' | 'message'> {
  if (!(error instanceof RespError)) return toDcacheError(error);
  const isKnown = !error.message.startsWith('UNKNOWN');
  return { code: isKnown ? 'busy' : 'unknown-outcome', message: error.message };
}
