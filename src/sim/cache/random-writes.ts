import { SeededRandom, utf8 } from '#base';
import { type Command, CommandType, ConditionType, type SetCommand, type TransactionWrite } from '#protocol';
import { Scheduler } from '../scheduler.ts';
import { transactionOf, updateOf } from './updates.ts';

/** Random writes of all kinds for a few keys. The same seed gives the same writes. */
export class RandomWrites {
  readonly scheduler: Scheduler;

  constructor(seed: number) {
    this.scheduler = new Scheduler(new SeededRandom(seed));
  }

  /** A write that can be part of a transaction. */
  readonly write = (): TransactionWrite => {
    const { scheduler } = this;
    if (scheduler.chance(0.75)) return updateOf(scheduler, this.#key);
    return scheduler.chance(0.7) ? this.#set() : { type: CommandType.delete, key: this.#key() };
  };

  command(): Command {
    const { scheduler } = this;
    if (scheduler.chance(0.8)) return this.write();
    if (scheduler.chance(0.5)) return transactionOf(scheduler, this.#key, this.write);
    const sets = Array.from({ length: scheduler.below(4) }, () => this.#set());
    return scheduler.chance(0.8) ? { type: CommandType.setMany, sets } : { type: CommandType.load, entries: sets };
  }

  readonly #key = (): Uint8Array => utf8(`key ${this.scheduler.below(12)}`);

  #set(): SetCommand {
    const { scheduler } = this;
    const value = scheduler.chance(0.4) ? utf8(String(scheduler.below(100))) : new Uint8Array(scheduler.below(8_000));
    const type = scheduler.pick([ConditionType.absent, ConditionType.present]);
    const condition = scheduler.chance(0.2) ? { type, revision: 0 } : undefined;
    const ttlMs = scheduler.pick([0, 1 + scheduler.below(500)]);
    return { type: CommandType.set, key: this.#key(), value, ttlMs, flags: 0, condition };
  }
}
