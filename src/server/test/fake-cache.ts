import {
  type Command,
  type CommandHandler,
  CommandType,
  ConditionType,
  type Found,
  type ReadOptions,
  type Reply,
  ReplyType,
  type RequestOptions,
  type ServerInfo,
  typedValue,
} from '#protocol';
import type { FindView } from '#state';
import type { ScannedCache } from '../api/key-pages.ts';

/** A cache in a Map, for tests of the protocols. A test can delay its answers. */
export class FakeCache implements CommandHandler {
  readonly values: Map<string, Found> = new Map();
  readonly commands: Command[] = [];
  revision = 0;
  /** Awaited before each answer. */
  gate: Promise<unknown> = Promise.resolve();
  failure: Error | undefined;
  onRead: () => void = () => {};
  /** The deadline of the last request. */
  deadlineMs: number | undefined;

  /** For scans. All entries are in one page. */
  readonly store: ScannedCache['store'] = {
    scanOrder: 0,
    scanFrom: () => {
      const entries = [...this.values].map(([key, found]) => ({
        ...found,
        key: Buffer.from(key, 'latin1'),
        valueBytes: found.value.length,
      }));
      return { entries, next: 0 };
    },
  };

  async readStore<Result>(_options: ReadOptions, read: () => Result): Promise<Result> {
    return read();
  }

  nowMs(): number {
    return 0;
  }

  async write(command: Command, options: RequestOptions = {}): Promise<Reply> {
    this.deadlineMs = options.deadlineMs;
    this.commands.push(command);
    await this.gate;
    if (this.failure) throw this.failure;
    const key = 'key' in command ? Buffer.from(command.key).toString('latin1') : '';
    const failed = this.#failedCondition(key, command);
    if (failed) return failed;
    if (command.type === CommandType.set) {
      const { value, flags } = command;
      this.values.set(key, { value: value.slice(), revision: ++this.revision, expiresAtMs: 0, flags });
      return { type: ReplyType.ok, revision: this.revision };
    }
    return this.values.delete(key)
      ? { type: ReplyType.ok, revision: ++this.revision }
      : { type: ReplyType.notFound, revision: 0 };
  }

  async read(key: Uint8Array, options: ReadOptions = {}): Promise<Found | undefined> {
    this.deadlineMs = options.deadlineMs;
    this.onRead();
    await this.gate;
    if (this.failure) throw this.failure;
    const found = this.values.get(Buffer.from(key).toString('latin1'));
    options.admit?.(found?.value.length ?? 0);
    return found;
  }

  async readMany(keys: readonly Uint8Array[], options: ReadOptions = {}): Promise<readonly (Found | undefined)[]> {
    const { admit, ...others } = options;
    const found = await Promise.all(keys.map((key) => this.read(key, others)));
    admit?.(found.reduce((sum, one) => sum + (one?.value.length ?? 0), 0));
    return found;
  }

  #failedCondition(key: string, command: Command): Reply | undefined {
    const condition = 'condition' in command ? command.condition : undefined;
    if (!condition) return undefined;
    const revision = this.values.get(key)?.revision ?? 0;
    const holds = {
      [ConditionType.absent]: revision === 0,
      [ConditionType.present]: revision !== 0,
      [ConditionType.revision]: revision === condition.revision,
    };
    return holds[condition.type] ? undefined : { type: ReplyType.preconditionFailed, revision };
  }

  servers(): readonly ServerInfo[] {
    return [{ id: 'n1', rpcAddr: '127.0.0.1:9200', isLeader: true, voteStatus: 'Voter' }];
  }
}

/** A view of a cache, as the store returns it. */
export function viewOf(cache: FakeCache): FindView {
  return (key) => {
    const found = cache.values.get(Buffer.from(key).toString('latin1'));
    if (found === undefined) return undefined;
    const { expiresAtMs, revision } = found;
    const { value, flags } = found.contentType === undefined ? found : typedValue(found.contentType, found.value);
    return {
      bytes: Buffer.concat([Buffer.alloc(3), value]),
      at: 3,
      length: value.length,
      flags,
      expiresAtMs,
      revision,
    };
  };
}
