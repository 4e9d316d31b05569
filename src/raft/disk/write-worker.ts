import { fdatasyncSync, fstatSync, readlinkSync, writeSync } from 'node:fs';
import { Worker, workerData } from 'node:worker_threads';
import { detectLockLossSync, type HeldLock } from './lock-mark.ts';

/**
 * A separate thread for writes on which responses depend. Node's own pool has only four threads, for DNS lookups, key
 * derivation, compression and all other files. While these are busy, a sync would wait for seconds, and so would votes
 * and acknowledgements.
 *
 * The two threads share memory, because a message between them would use more CPU time than the write. They process one
 * write at a time: the main thread copies the data to the mailbox and wakes the worker. The worker writes it, stores
 * the outcome, and wakes the main thread. Data that is larger than the mailbox is written in parts, with a sync after
 * the last one.
 *
 * This file contains both sides: as a module it exports `writeInWorker`, and as a worker it writes.
 */

/** The memory that both threads share. */
interface Mailbox {
  /** Request and response fields, indexed by `Field`. */
  readonly fields: Int32Array<SharedArrayBuffer>;
  /** The data to write. After a failure, the error message. */
  readonly bytes: Uint8Array<SharedArrayBuffer>;
  /** The `HeldLock` of the file as JSON. */
  readonly lock: Uint8Array<SharedArrayBuffer>;
}

/** The indexes in `Mailbox.fields`. */
const Field = {
  /** Sequence numbers of the latest requested and completed writes. Each thread waits for the other's to change. */
  requested: 0,
  done: 1,
  fd: 2,
  /** The number of bytes used in `Mailbox.bytes`. */
  length: 3,
  /** Position in the file, in two parts: multiples of 2^31, and the rest. */
  positionHigh: 4,
  positionLow: 5,
  /** 1 if a sync must follow. */
  syncs: 6,
  /** The result, one of `Outcome`. */
  outcome: 7,
  /** Length of `Mailbox.lock`. 0 if the file has no lock, or `sameLock` to reuse the previous request's lock. */
  lockLength: 8,
  /** 1 if the lock check before the write can be skipped. */
  isLockFresh: 9,
} as const;
const fieldCount = 10;
/** File positions are split at this value, so that both parts fit in an `Int32Array`. */
const positionBase = 2 ** 31;
const sameLock = -1;
const Outcome = { ok: 0, writeFailed: 1, syncFailed: 2 } as const;
const mailboxBytes = 1024 * 1024;
/** Enough for the longest path. */
const lockBytes = 128 * 1024;

/** Identifies this worker, because other workers may import this file too. */
interface WorkerData {
  readonly role: 'raft write worker';
  readonly mailbox: Mailbox;
}
const role = 'raft write worker';

export interface WriteOptions {
  /** Whether to sync the file after the write. */
  readonly syncs: boolean;
  /** The write is rejected if this lock is lost or the file is deleted, because the data could not be recovered. */
  readonly lock?: HeldLock | undefined;
  /** Whether the lock was checked very recently, so that the check before the write can be skipped. */
  readonly isLockFresh?: boolean;
}

interface QueuedWrite {
  readonly fd: number;
  readonly bytes: Uint8Array;
  readonly position: number;
  readonly options: WriteOptions;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

/** The worker, as the main thread sees it. */
interface Writer {
  readonly worker: Worker;
  readonly mailbox: Mailbox;
  /** The lock most recently sent to the worker. */
  lock: HeldLock | undefined;
  /** Rejects the current request when the worker has ended. */
  fail: ((error: Error) => void) | undefined;
}

let writer: Writer | undefined;
const queue: QueuedWrite[] = [];
let isDraining = false;

/**
 * Writes all of `bytes` at `position`. `bytes` must not change during the call. A failed write rejects with the system
 * error code. A failed sync always rejects with `EIO`, because it leaves the state on disk unknown.
 */
export function writeInWorker(fd: number, bytes: Uint8Array, position: number, options: WriteOptions): Promise<void> {
  return new Promise((resolve, reject) => {
    queue.push({ fd, bytes, position, options, resolve, reject });
    if (!isDraining) void drainQueue();
  });
}

/** Runs the queued writes in order. Never rejects. */
async function drainQueue(): Promise<void> {
  isDraining = true;
  let referencedWriter: Writer | undefined;
  for (let queuedWrite = queue.shift(); queuedWrite !== undefined; queuedWrite = queue.shift()) {
    try {
      writer ??= startWriter();
      // The process must not exit during a write.
      if (referencedWriter !== writer) writer.worker.ref();
      referencedWriter = writer;
      await write(writer, queuedWrite);
      queuedWrite.resolve();
    } catch (error) {
      queuedWrite.reject(error as Error);
    }
  }
  referencedWriter?.worker.unref();
  isDraining = false;
}

async function write(target: Writer, { fd, bytes, position, options }: QueuedWrite): Promise<void> {
  const { lock, syncs, isLockFresh } = options;
  const { fields } = target.mailbox;
  if (lock === target.lock) fields[Field.lockLength] = sameLock;
  else {
    const lockJson = lock ? JSON.stringify(lock) : '';
    fields[Field.lockLength] = Buffer.from(target.mailbox.lock.buffer).write(lockJson);
  }
  target.lock = lock;
  fields[Field.isLockFresh] = isLockFresh ? 1 : 0;
  // Send at least one request, because an empty write is used to request a sync.
  for (let at = 0; at === 0 || at < bytes.length; at += mailboxBytes) {
    const part = bytes.subarray(at, at + mailboxBytes);
    const isLastPart = at + part.length === bytes.length;
    const failure = await sendRequest(target, fd, part, position + at, syncs && isLastPart);
    if (failure !== undefined) throw failure;
  }
}

/** Sends one request to the worker. Resolves to the error if it failed, and to undefined otherwise. */
async function sendRequest(
  target: Writer,
  fd: number,
  part: Uint8Array,
  position: number,
  syncs: boolean,
): Promise<Error | undefined> {
  const { fields, bytes } = target.mailbox;
  bytes.set(part);
  fields[Field.fd] = fd;
  fields[Field.length] = part.length;
  fields[Field.positionHigh] = Math.floor(position / positionBase);
  fields[Field.positionLow] = position % positionBase;
  fields[Field.syncs] = syncs ? 1 : 0;
  const previousSequence = Atomics.load(fields, Field.done);
  Atomics.add(fields, Field.requested, 1);
  Atomics.notify(fields, Field.requested);
  // Check again after each wake-up, which may be a late notification for the previous write.
  while (Atomics.load(fields, Field.done) === previousSequence) {
    const waitResult = Atomics.waitAsync(fields, Field.done, previousSequence);
    if (waitResult.async)
      await new Promise<void>((resolve, reject) => {
        target.fail = reject;
        waitResult.value.then(() => resolve(), reject);
      });
  }
  target.fail = undefined;
  const outcome = Atomics.load(fields, Field.outcome);
  if (outcome === Outcome.ok) return undefined;
  const text = new TextDecoder().decode(bytes.slice(0, fields[Field.length]));
  const [code, ...message] = text.split(' ');
  return outcome === Outcome.syncFailed
    ? systemError('EIO', `sync: ${message.join(' ')}`)
    : systemError(code!, `write: ${message.join(' ')}`);
}

function startWriter(): Writer {
  const mailbox: Mailbox = {
    fields: new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT * fieldCount)),
    bytes: new Uint8Array(new SharedArrayBuffer(mailboxBytes)),
    lock: new Uint8Array(new SharedArrayBuffer(lockBytes)),
  };
  const data: WorkerData = { role, mailbox };
  // Do not inherit the process's flags. Some would break the worker, and `--require` modules would run again.
  const options = { name: 'raft-log', workerData: data, execArgv: [], env: { ...process.env, NODE_OPTIONS: '' } };
  const worker = new Worker(new URL('./write-worker.ts', import.meta.url), options);
  worker.unref();
  const newWriter: Writer = { worker, mailbox, lock: undefined, fail: undefined };
  const onExit = (cause: unknown): void => {
    if (writer === newWriter) writer = undefined;
    newWriter.fail?.(systemError('EIO', `the log writer thread exited: ${String(cause)}`));
  };
  worker.on('error', onExit);
  worker.on('exit', (code) => onExit(`exit code ${code}`));
  return newWriter;
}

function systemError(code: string, message: string): Error {
  return Object.assign(new Error(message), { code });
}

// ------------------------------------------------------------------------------------------------- the other thread

/** Waits for requests forever. The thread ends with the process. */
function serve(mailbox: Mailbox): never {
  const { fields } = mailbox;
  let heldLock: HeldLock | undefined;
  let handledSequence = 0;
  for (;;) {
    Atomics.wait(fields, Field.requested, handledSequence);
    const requestedSequence = Atomics.load(fields, Field.requested);
    if (requestedSequence === handledSequence) continue;
    handledSequence = requestedSequence;
    if (fields[Field.lockLength] !== sameLock) heldLock = readHeldLock(mailbox);
    Atomics.store(fields, Field.outcome, handleRequest(mailbox, heldLock));
    Atomics.store(fields, Field.done, handledSequence);
    Atomics.notify(fields, Field.done);
  }
}

function readHeldLock({ fields, lock }: Mailbox): HeldLock | undefined {
  const text = Buffer.from(lock.buffer, 0, fields[Field.lockLength]).toString();
  return text === '' ? undefined : (JSON.parse(text) as HeldLock);
}

/** Performs the requested write and returns its `Outcome`. On failure, stores "CODE message" in the mailbox. */
function handleRequest({ fields, bytes }: Mailbox, heldLock: HeldLock | undefined): number {
  const fd = fields[Field.fd]!;
  const length = fields[Field.length]!;
  const position = fields[Field.positionHigh]! * positionBase + fields[Field.positionLow]!;
  let failureOutcome: number = Outcome.writeFailed;
  try {
    // Check the lock before writing, to avoid corrupting a new owner's log.
    if (fields[Field.isLockFresh] === 0) assertLogOwned(fd, heldLock);
    writeAll(fd, bytes.subarray(0, length), position);
    failureOutcome = Outcome.syncFailed;
    if (fields[Field.syncs] === 1) fdatasyncSync(fd);
    // Check again afterwards, because a new owner may have read the log during the write.
    failureOutcome = Outcome.writeFailed;
    assertLogOwned(fd, heldLock);
    return Outcome.ok;
  } catch (error) {
    const { code = 'EIO', message } = error as NodeJS.ErrnoException;
    const text = new TextEncoder().encode(`${code} ${message}`);
    bytes.set(text);
    fields[Field.length] = text.length;
    return failureOutcome;
  }
}

/** A POSIX write may write fewer bytes than requested. This repeats it until all are written. */
export function writeAll(fd: number, bytes: Uint8Array, position: number): void {
  let at = 0;
  while (at < bytes.length) at += writeSync(fd, bytes, at, bytes.length - at, position + at);
}

/** Verifies that this process still owns the log. Throws if the lock was lost or the file was deleted. */
export function assertLogOwned(fd: number, lock: HeldLock | undefined): void {
  if (!lock) return;
  const loss = detectLockLossSync(lock);
  if (loss) throw new Error(loss);
  if (mayBeDeleted(fd) && fstatSync(fd).nlink === 0)
    throw new Error('the file was deleted or replaced; restore the directory, and restart the node');
}

/**
 * A preliminary check that usually avoids `fstat` on Linux. Since Linux 6.13, reading a file's timestamps makes the
 * next write update them. The sync must then also write the inode, which takes 25% longer.
 */
function mayBeDeleted(fd: number): boolean {
  try {
    return process.platform !== 'linux' || readlinkSync(`/proc/self/fd/${fd}`).endsWith(' (deleted)');
  } catch {
    return true;
  }
}

function isWorkerData(data: unknown): data is WorkerData {
  return typeof data === 'object' && data !== null && (data as Partial<WorkerData>).role === role;
}

if (isWorkerData(workerData)) serve(workerData.mailbox);
