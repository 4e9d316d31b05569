import {
  type Command,
  CommandType,
  commandBytes,
  type Reply,
  ReplyType,
  type TransactionWrite,
} from '@dcache/protocol/commands';
import type { Arguments, RespCommand } from '../command/command.js';
import { isShareable, isWrite } from '../execution/single-write.js';
import { KeyGroups } from './key-groups.js';

interface PipelinedWrite {
  readonly write: TransactionWrite;
  resolve(reply: Reply): void;
  reject(error: unknown): void;
}

/**
 * The pipelined writes of one connection that change the same key. Each of them would have to wait for the one before it,
 * because a write that is sent again must not overtake a later one. So those that arrive together become one transaction
 * of the log.
 */
export class PipelinedWrites {
  readonly groups: KeyGroups<PipelinedWrite> = new KeyGroups(isSimple);
  readonly #send: (command: Command) => Promise<Reply>;

  constructor(send: (command: Command) => Promise<Reply>) {
    this.#send = send;
  }

  /** Writes a command, with others if possible. */
  write(command: Command): Promise<Reply> {
    if (!this.groups.isJoining) return this.#send(command);
    if (!isShareable(command)) return this.#writeAfter(command);
    return new Promise((resolve, reject) =>
      this.groups.add({ write: command, resolve, reject }, commandBytes(command)),
    );
  }

  /** Sends the writes. Call it at the end of a turn. */
  flush(): void {
    for (const group of this.groups.takeAll()) {
      const [{ write, resolve, reject }] = group as [PipelinedWrite];
      if (group.length === 1) this.#send(write).then(resolve, reject);
      else void this.#sendGroup(group);
    }
  }

  /** A command that cannot be a part of a transaction. Later ones wait for it. */
  async #writeAfter(command: Command): Promise<Reply> {
    const group = this.groups.takeOwn();
    if (group) await this.#sendGroup(group);
    return this.#send(command);
  }

  /** Never rejects. */
  async #sendGroup(group: readonly PipelinedWrite[]): Promise<void> {
    try {
      const writes = group.map(({ write }) => write);
      const reply = await this.#send({ type: CommandType.transaction, checks: [], writes });
      const { revision, results } = reply;
      for (const [at, { resolve }] of group.entries())
        resolve(reply.type === ReplyType.ok ? (results?.[at] ?? { type: ReplyType.ok, revision }) : reply);
    } catch (error) {
      for (const { reject } of group) reject(error);
    }
  }
}

/** Whether a command is one write of the log, whatever the key contains. */
function isSimple(command: RespCommand | undefined, args: Arguments): boolean {
  return isWrite(command, args) && !command.replaceCollection;
}
