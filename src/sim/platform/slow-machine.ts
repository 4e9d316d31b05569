import type { CacheStateMachine } from '#server/simulation';

type Machine = typeof CacheStateMachine;

/** Returns a state machine that calls `spendTime` for each entry. The applier then divides its batches by its own clock. */
export function slowMachine(Base: Machine, spendTime: (entryBytes: number) => void): Machine {
  return class extends Base {
    override apply(...args: Parameters<CacheStateMachine['apply']>): ReturnType<CacheStateMachine['apply']> {
      spendTime(args[0].data.length);
      return super.apply(...args);
    }

    override applyMembership(...args: Parameters<CacheStateMachine['applyMembership']>): void {
      spendTime(0);
      super.applyMembership(...args);
    }
  };
}
