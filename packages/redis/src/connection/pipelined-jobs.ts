import type { RemoteCommand } from '@dcache/protocol/commands';
import { RespError, type RespReply, toDcacheError } from '@dcache/protocol/commands';
import type { Arguments, Entries, RespClient, RespCommand } from '../command/command.js';
import { runPipelinePart } from '../execution/pipeline-part.js';
import { change } from '../execution/transact.js';
import { KeyGroups } from './key-groups.js';
import { PipelinedScripts } from './pipelined-scripts.js';

interface PipelinedJob {
  readonly run: (entries: Entries) => unknown;
  readonly command: RemoteCommand;
  resolve(result: unknown): void;
  reject(error: unknown): void;
}

/**
 * The pipelined commands of one connection that read one key and write a result, such as `XADD`. As `PipelinedWrites` does for
 * writes that read nothing, it joins those that arrive together: they run as between `MULTI` and `EXEC`.
 * Pipelined scripts are one more group, whatever their keys are.
 */
export class PipelinedJobs {
  readonly groups: KeyGroups<PipelinedJob> = new KeyGroups(isSimple);
  readonly scripts: PipelinedScripts<PipelinedJob> = new PipelinedScripts(() => {
    const { engine, monitors } = this.#client.server;
    // Monitors see a script directly before its commands.
    return !engine && !monitors.isOn;
  });
  readonly #client: RespClient;

  constructor(client: RespClient) {
    this.#client = client;
    client.join = (run, command) => {
      const group = this.groups.isJoining ? this.groups : this.scripts.isJoining ? this.scripts : undefined;
      if (!group) return undefined;
      const bytes = command.args.reduce((sum, one) => sum + one.length, 0);
      return new Promise((resolve, reject) => group.add({ run, command, resolve, reject }, bytes));
    };
  }

  /** Runs the changes. Call it at the end of a turn. */
  flush(): void {
    for (const group of this.groups.takeAll()) void this.#run(group);
    const scripts = this.scripts.take();
    if (scripts) void this.#run(scripts);
  }

  /** Never rejects. */
  async #run(group: readonly PipelinedJob[]): Promise<void> {
    for (let rest = group; rest.length > 0; ) rest = rest.slice(await this.#runPart(rest));
  }

  /** Returns how many of the changes have ended. */
  async #runPart(group: readonly PipelinedJob[]): Promise<number> {
    /** The error of one change, such as the time limit of a script. Then none of them was done. */
    let ownError: unknown;
    const runSome = (entries: Entries): readonly RespReply[] => {
      try {
        return runPipelinePart(group, entries, ({ run }, own) => run(own) as RespReply);
      } catch (error) {
        ownError = error;
        throw error;
      }
    };
    const commands = group.map(({ command }) => command);
    try {
      const results = (await change(this.#client, [], runSome, commands, 'pipeline')) as readonly RespReply[];
      for (const [at, result] of results.entries()) {
        const { resolve, reject } = group[at]!;
        if (result instanceof RespError) reject(result);
        else resolve(result);
      }
      return results.length;
    } catch (error) {
      if (group.length > 1 && (error === ownError || isRefusal(error))) await this.#runEach(group);
      else for (const { reject } of group) reject(error);
      return group.length;
    }
  }

  async #runEach(group: readonly PipelinedJob[]): Promise<void> {
    for (const { run, command, resolve, reject } of group)
      await change(this.#client, [], run, [command]).then(resolve, reject);
  }
}

/** Whether nothing was done because the cache is full or a value is too large. Other changes of the group may succeed. */
function isRefusal(error: unknown): boolean {
  return error instanceof RespError ? error.message.startsWith('OOM') : toDcacheError(error).code === 'too-large';
}

/** Whether a command changes one key in a single transaction, and takes little time. */
function isSimple(command: RespCommand | undefined, args: Arguments): boolean {
  if (command?.kind !== 'change' || command.group === 'scripting') return false;
  return !command.runPart && !command.toPlan && !command.asRead?.(args) && !command.asWrite?.(args);
}
