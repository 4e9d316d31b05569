import { randomBytes } from 'node:crypto';
import { type Collection, noBytes, utf8 } from '#base';
import { databaseOf, encodeRespReply, keyWithoutDatabase, librariesKey } from '#protocol/commands';
import type { FrozenEntries } from '#store';
import type { RespClient, RespServer } from '../../command/command.ts';
import { hasShortBacklen } from '../../shared/encodings.ts';
import { fileChunks } from '../file.ts';
import { dumpCollection } from '../payload.ts';
import { ChangedKeys } from './changed-keys.ts';
import { CopyOutput } from './copy-output.ts';

/** PING interval while idle, because a replica treats silence as a failure. */
const pingIntervalMs = 1_000;
/** The length of the end-of-file marker in Redis's replication protocol, in characters. */
const endMarkerLength = 40;

/** The options that a client has requested with REPLCONF. */
export interface CopyOptions {
  /** Send only the RDB file, without subsequent changes. */
  isFileOnly?: boolean;
  /** Whether to leave the entries or the functions, respectively, out of the file. */
  omitsEntries?: boolean;
  omitsFunctions?: boolean;
}

/**
 * Serves a SYNC request: a point-in-time RDB file, followed by commands for the keys that change. Each command writes
 * the key's current content, so the replica converges but may skip intermediate states.
 */
export class SyncCopy {
  readonly #server: RespServer;
  readonly #options: CopyOptions;
  readonly #output: CopyOutput;
  readonly #changedKeys = new ChangedKeys();
  /** The database of the last SELECT sent to the replica. */
  #database: number | undefined;
  #isAcknowledged = false;

  constructor(client: RespClient, options: CopyOptions) {
    this.#server = client.server;
    this.#options = options;
    this.#output = new CopyOutput(client);
  }

  /** Sends the copy. Resolves after the file if `isFileOnly` is set. Otherwise, it runs until it rejects. */
  async send(): Promise<void> {
    const { cache, scripts, encodingLimits } = this.#server;
    const { isFileOnly, omitsEntries, omitsFunctions } = this.#options;
    // This empty read waits until the local store is as recent as a client's read requires.
    await cache.readStore({}, () => undefined);
    const libraries = scripts.libraries(omitsFunctions ? undefined : cache.store.get(librariesKey)?.value);
    const snapshot: FrozenEntries | undefined = omitsEntries ? undefined : cache.store.freeze();
    const stopListening = isFileOnly ? undefined : cache.listen((change) => this.#changedKeys.add(change));
    try {
      const content = {
        libraries: libraries.all.map(({ code }) => code),
        entries: snapshot ?? [],
        nowMs: cache.nowMs(),
        hasShortBacklen: hasShortBacklen(encodingLimits),
      };
      // The file's length is not known in advance, so a random marker ends it. `redis-cli --cluster backup` accepts
      // this, even though it does not advertise support with `REPLCONF capa eof`.
      const endMarker = randomBytes(endMarkerLength / 2).toString('hex');
      await this.#output.send(utf8(`$EOF:${endMarker}\r\n`));
      for (const chunk of fileChunks(content)) await this.#output.send(chunk);
      await this.#output.send(utf8(endMarker));
      // Release the old entries now, because streaming can last indefinitely.
      snapshot?.close();
      if (!isFileOnly) await this.#streamChanges();
    } finally {
      snapshot?.close();
      stopListening?.();
    }
  }

  /**
   * Call when the client acknowledges the file. Nothing may be sent before then, because the client looks for the end
   * marker only at the end of its received data.
   */
  acknowledge(): void {
    if (this.#isAcknowledged) return;
    this.#isAcknowledged = true;
    // Wake `#streamChanges`, which is waiting in `#waitForChange`.
    this.#changedKeys.onChange();
  }

  async #streamChanges(): Promise<never> {
    while (!this.#isAcknowledged) {
      // An empty send detects whether the client has disconnected.
      await this.#output.send(noBytes);
      await this.#waitForChange();
    }
    for (;;) {
      const key = this.#changedKeys.take();
      if (key) await this.#sendKey(key);
      else if (!(await this.#waitForChange())) await this.#sendCommand('PING');
    }
  }

  /** Resolves with true on the next change, or with false after `pingIntervalMs`. */
  #waitForChange(): Promise<boolean> {
    return new Promise((resolve) => {
      const cancel = this.#server.clock.after(pingIntervalMs, () => resolve(false));
      this.#changedKeys.onChange = () => {
        this.#changedKeys.onChange = () => {};
        cancel();
        resolve(true);
      };
    });
  }

  async #sendKey(storedKey: Uint8Array): Promise<void> {
    const database = databaseOf(storedKey);
    const key = keyWithoutDatabase(storedKey);
    if (database !== this.#database) await this.#sendCommand('SELECT', String(database));
    this.#database = database;
    const words = await this.#server.cache.readStore({ level: 'local' }, (find) => {
      const found = this.#server.cache.store.withoutTouches(() => find(storedKey));
      if (!found) return ['DEL', key];
      const { collection, expiresAtMs } = found;
      if (collection)
        return this.#dump(collection).then((dump) => ['RESTORE', key, `${expiresAtMs}`, dump, 'REPLACE', 'ABSTTL']);
      return ['SET', key, found.value, ...(expiresAtMs === 0 ? [] : ['PXAT', `${expiresAtMs}`])];
    });
    await this.#sendCommand(...words);
  }

  async #dump(collection: Collection): Promise<Uint8Array> {
    const { slices } = this.#server.resources;
    const snapshot = collection.keep();
    try {
      const steps = dumpCollection(snapshot, hasShortBacklen(this.#server.encodingLimits));
      for (;;) {
        const { done, value } = steps.next();
        if (done) return value;
        if (!slices.checkTimeLeft()) await slices.next();
      }
    } finally {
      snapshot.release();
    }
  }

  #sendCommand(...words: readonly (string | Uint8Array)[]): Promise<void> {
    return this.#output.send(encodeRespReply(words, /* version */ 2));
  }
}
