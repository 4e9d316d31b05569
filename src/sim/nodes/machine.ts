import { type Command, decodeLogEntry, encodeLogEntry, type Reply } from '#protocol';
import type { SnapshotMetadata } from '#raft';
import type { CacheStateMachine } from '#server/simulation';
import { Violation } from '../violation.ts';
import type { DriverMutation } from './mutation.ts';

/** Different states remain different, so only some of them are compared. */
const comparedEvery = 32;

export interface ObservedMachineOptions {
  readonly mutation: DriverMutation | undefined;
  /** Called with the state after an entry or a snapshot. */
  readonly applied: (index: number, stateHash: string) => void;
  readonly fail: (violation: Violation) => void;
}

/** Extends the server's state machine, so that it reports its state. It can have a known bug. */
export function observedMachine(
  Machine: typeof CacheStateMachine,
  { mutation, applied, fail }: ObservedMachineOptions,
): typeof CacheStateMachine {
  return class extends Machine {
    constructor(...[options, ...listeners]: ConstructorParameters<typeof CacheStateMachine>) {
      super({ ...options, segmentBytes: 65_536 }, ...listeners);
    }

    override apply(entry: {
      readonly data: Uint8Array;
      readonly index: number;
      readonly term: number;
    }): readonly Reply[] {
      const { stampMs } = decodeLogEntry(entry.data);
      if (stampMs < this.stampMs)
        fail(new Violation('log-time', `entry ${entry.index} is of ${stampMs}, and one before it of ${this.stampMs}`));
      const data = mutation === undefined ? entry.data : mutated(entry.data, mutation);
      const replies = super.apply({ ...entry, data });
      if (entry.index % comparedEvery === 0) applied(entry.index, this.stateHash());
      return replies;
    }

    override async restore(chunks: AsyncIterable<Uint8Array>, metadata?: SnapshotMetadata): Promise<void> {
      await super.restore(chunks, metadata);
      if (metadata !== undefined) applied(metadata.index, this.stateHash());
    }
  };
}

/** Changes the entry as a state machine with the bug would see it. */
function mutated(data: Uint8Array, mutation: DriverMutation): Uint8Array {
  const { stampMs, commands } = decodeLogEntry(data);
  return encodeLogEntry({ stampMs, commands: commands.map((command) => mutatedCommand(command, mutation)) });
}

function mutatedCommand(command: Command, mutation: DriverMutation): Command {
  if (mutation === 'apply-retries-twice' && 'session' in command) return { ...command, session: undefined };
  if (mutation === 'forget-idempotency' && 'idempotency' in command) return { ...command, idempotency: undefined };
  if (mutation === 'forget-receipts' && 'checks' in command && command.atomic)
    return { ...command, atomic: { ...command.atomic, receipts: [] } };
  return command;
}
