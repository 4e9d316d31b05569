import { randomUUID } from 'node:crypto';
import { databaseCount, nullArray, type RequestArguments, ServerError, type ServerReply } from '#protocol';
import { rejectionError, type Wire } from '../../redis/wire.ts';

/** The fence key: a hash with one field per running import. It disappears when the last import finishes. */
export const fenceKey = 'dcache-import-fence';

/**
 * Ensures that an abandoned batch cannot take effect later. Each batch is a transaction that watches the fence key, and
 * is sent only after its `WATCH` is acknowledged. Reconnecting or finishing the import modifies that key, which aborts
 * any transaction still in flight. If the key disappears, the cluster has lost data, which `losses` counts.
 * (docs/design/commands.md#import-and-export)
 */
export class Fence {
  readonly #id = randomUUID();
  /** The connection that is currently watching the fence key. */
  #watcher: Wire | undefined;
  /**
   * How many commands `nextMarkCommand` has issued. Each command writes this count, so that the value always changes.
   */
  #markCount = 0;
  /** Whether this import has written the fence key since it last found the key missing. */
  #shouldKeyExist = false;
  /**
   * The database that holds the fence key. The last one is used, to keep the key out of the application's `DBSIZE`. On
   * a Redis Cluster port, only database 0 is available.
   */
  readonly database: number;
  /** How many times the fence key has disappeared, which indicates that the cluster lost other keys too. */
  losses = 0;

  /** Creates a fence in the highest database that the server lets `wire` select. */
  static async open(wire: Wire): Promise<Fence> {
    const replies = await wire.send(
      Array.from({ length: databaseCount }, (_, database) => ['SELECT', String(database)]),
    );
    return new Fence(Math.max(0, replies.lastIndexOf('OK')));
  }

  private constructor(database: number) {
    this.database = database;
  }

  /** Returns a command that writes a new value to this import's field, creating the fence key if necessary. */
  nextMarkCommand(): RequestArguments {
    return ['HSET', fenceKey, this.#id, String(++this.#markCount)];
  }

  /** Returns the command that removes this import's field. */
  unmarkCommand(): RequestArguments {
    return ['HDEL', fenceKey, this.#id];
  }

  /** Sends a pipeline that may contain one transaction. Its `EXEC` returns null if the key has changed. */
  async send(wire: Wire, commands: readonly RequestArguments[]): Promise<ServerReply[]> {
    while (this.#watcher !== wire) await this.#acquire(wire);
    return this.#sendAndWatch(wire, commands);
  }

  /** Sends the commands, and in the same pipeline watches the fence key for the next batch. */
  async #sendAndWatch(wire: Wire, commands: readonly RequestArguments[]): Promise<ServerReply[]> {
    this.#watcher = undefined;
    const replies = await wire.send([...commands, ...this.#watchCommands(), ['HEXISTS', fenceKey, this.#id]]);
    const [watchReply, fieldExists] = replies.slice(-2);
    if (watchReply === 'OK' && fieldExists === 1) this.#watcher = wire;
    return replies.slice(0, commands.length);
  }

  #watchCommands(): RequestArguments[] {
    return [['SELECT', String(this.database)], ['UNWATCH'], ['WATCH', fenceKey]];
  }

  /** Writes this import's field, which aborts abandoned batches, and tries to make `wire` the watcher. */
  async #acquire(wire: Wire): Promise<void> {
    const exists = (await wire.send([...this.#watchCommands(), ['EXISTS', fenceKey]])).at(-1);
    if (exists === 0 && this.#shouldKeyExist) {
      this.losses++;
      this.#shouldKeyExist = false;
    }
    // Delete the key on first use, to clean up after killed imports. Any import still running restores its own field.
    const cleanup = this.#markCount === 0 ? [['DEL', fenceKey]] : [];
    // PERSIST removes the cluster's default TTL, if it has one.
    const writes = [...cleanup, this.nextMarkCommand(), ['PERSIST', fenceKey]];
    const replies = await this.#sendAndWatch(wire, [['MULTI'], ...writes, ['EXEC']]);
    const error = replies.flat().find((reply) => reply instanceof ServerError);
    if (error) throw rejectionError(wire.address, 'writes', error);
    // A null reply means that a concurrent change to the key aborted the transaction, so `send` tries again.
    if (replies.at(-1) === nullArray) this.#watcher = undefined;
    else this.#shouldKeyExist = true;
  }
}
