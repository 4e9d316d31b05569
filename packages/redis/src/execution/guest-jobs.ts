import {
  decodeJobRequest,
  encodeJobResults,
  type JobOutcome,
  type RemoteCommand,
  type RemoteJob,
  RespEncoded,
  RespError,
  type RespReply,
  RespReplyWriter,
  smallBytes,
  toDcacheError,
} from '@dcache/protocol/commands';
import type { Entries, RespServer } from '../command/command.js';
import type { Guest, GuestRequest, KnownOutcome } from '../command/job-place.js';
import type { JobLink, SendResults } from '../node/peers.js';
import { bytesOf } from '../node/reply-bytes.js';
import { runPipelinePart } from './pipeline-part.js';
import { runOn, runQueued } from './run.js';

/** Requests that their senders have ended, and that may still arrive on another connection. */
const maxEnded = 10_000;

/** Ends a job that must run on the node that has sent it. */
export class Declined extends Error {}

/** Runs the jobs of other nodes on the leader: see `SentJobs`. */
export class GuestJobs {
  readonly #server: () => RespServer;
  readonly #link: Pick<JobLink, 'term' | 'isLeader'>;
  readonly #requests = new Map<string, GuestRequest>();
  readonly #ended = new Set<string>();

  constructor(server: () => RespServer, link: Pick<JobLink, 'term' | 'isLeader'>) {
    this.#server = server;
    this.#link = link;
  }

  /** Throws a `BytesError`. */
  receive(payload: Uint8Array, answer: SendResults): void {
    // Copied, because the memory of the frame is reused.
    const { jobs, nonce, number, term } = decodeJobRequest(new Uint8Array(payload));
    const id = `${nonce}:${number}`;
    const end = (outcomes: readonly KnownOutcome[], isEnd = true): void =>
      answer(encodeJobResults({ nonce, number, isEnd, outcomes }));
    if (jobs.length === 0) {
      const known = this.#requests.get(id);
      if (known) known.isEnded = true;
      this.#ended.add(id);
      for (const oldest of this.#ended) if (this.#ended.size > maxEnded) this.#ended.delete(oldest);
      if (known) void known.settled.then((outcomes) => end(outcomes));
      else end([]);
      return;
    }
    if (this.#ended.has(id)) return;
    if (!this.#link.isLeader || this.#link.term !== term) return end([]);
    const request: GuestRequest = { nonce, number, term, isEnded: false, settled: Promise.resolve([]) };
    const all = Promise.all(jobs.map((job, at) => this.#run(job, { request, at })));
    request.settled = all.then((outcomes) => outcomes.filter((one) => one !== undefined));
    this.#requests.set(id, request);
    void request.settled.then((outcomes) => {
      this.#requests.delete(id);
      end(outcomes, outcomes.length === jobs.length);
    });
  }

  /** Never rejects. Undefined if the result is not known. Then the sender finds out when there is another leader. */
  async #run(job: RemoteJob, guest: Guest): Promise<KnownOutcome | undefined> {
    const { request, at } = guest;
    try {
      const run = (entries: Entries): JobOutcome => {
        if (request.isEnded || !this.#link.isLeader || this.#link.term !== request.term) throw new Declined();
        return runJob(job, entries);
      };
      return [at, await this.#server().jobQueue.run(run, { guest })];
    } catch (error) {
      if (error instanceof Declined) return [at, 'declined'];
      if (error instanceof RespError) return [at, error];
      const fault = toDcacheError(error);
      return fault.code === 'unknown-outcome' ? undefined : [at, fault];
    }
  }
}

function runJob({ commands, kind, version }: RemoteJob, entries: Entries): JobOutcome {
  let bytes = 0;
  const run = ({ args, database }: RemoteCommand, seen: Entries): RespEncoded | RespError => {
    const command = entries.server.commandNamed(args[0]!);
    if (!command) throw new Declined();
    // An error of a single command undoes it. The node that sent the job may know a script that this node does not know.
    const reply =
      kind === 'transaction' || command.kind === 'session'
        ? runQueued({ command, args, database }, seen)
        : runOn(command, args, seen, database);
    if (isUnknownScript(reply)) throw reply;
    bytes += bytesOf(reply);
    // Before a large reply, the node that sent the job must reserve memory. So it runs the job itself.
    if (bytes > smallBytes) throw new Declined();
    return reply instanceof RespError ? reply : encoded(reply, version);
  };
  if (kind !== 'pipeline') return commands.map((command) => run(command, entries));
  let replies: readonly (RespEncoded | RespError)[];
  try {
    replies = runPipelinePart(commands, entries, run);
  } catch {
    // The error concerns one of the commands. Their node runs each of them alone.
    throw new Declined();
  }
  const unknown = replies.find(isUnknownScript);
  if (unknown) throw unknown;
  return replies;
}

/** Whether a script could not run because only its digest was sent. */
export function isUnknownScript(error: unknown): boolean {
  return error instanceof RespError && error.message.startsWith('NOSCRIPT');
}

function encoded(reply: RespReply, version: 2 | 3): RespEncoded {
  const writer = new RespReplyWriter();
  writer.version = version;
  writer.write(reply);
  return new RespEncoded([...writer.take()]);
}

/** The receipts for jobs whose results are in one transaction. */
export function receiptsFor(
  done: readonly { readonly guest: Guest; readonly outcome: JobOutcome }[],
): readonly Uint8Array[] {
  const requests = new Map<GuestRequest, [number, JobOutcome][]>();
  for (const { guest, outcome } of done) {
    const outcomes = requests.get(guest.request);
    if (outcomes) outcomes.push([guest.at, outcome]);
    else requests.set(guest.request, [[guest.at, outcome]]);
  }
  return [...requests].map(([{ nonce, number }, outcomes]) =>
    encodeJobResults({ nonce, number, isEnd: false, outcomes }),
  );
}
