import type { ExportAction, ImportAction } from '../command-line/command-import.ts';
import { ExitCode } from '../command-line/command-line.ts';
import { ClientError } from '../errors/errors.ts';
import type { TlsOptions } from '../options/tls.ts';
import { formatBytes } from '../output/format.ts';
import { printJson, write } from '../output/output.ts';
import type { SourceUrl } from '../redis/source-url.ts';
import { clusterTlsFlags, urlTlsFlags } from '../redis/tls-advice.ts';
import type { Access, Info } from '../redis/wire.ts';
import { KeyWriter } from './copy/key-writer.ts';
import { Mirror } from './copy/mirror.ts';
import { prepareExport } from './export/export-checks.ts';
import { RedisTarget } from './export/redis-target.ts';
import { importFiles } from './files/from-files.ts';
import { Follower } from './follow/follow.ts';
import { directions } from './report/direction.ts';
import { Display } from './report/display.ts';
import { formatCount, notEmptyText, Report } from './report/report.ts';
import { Source } from './source/source.ts';
import { describeOmissions } from './source/source-extras.ts';
import { hasNeverSynchronized, linkFault } from './source/source-replica.ts';
import { describeRestrictedUsers } from './source/source-users.ts';
import { checkImportReplacement } from './target/import-checks.ts';
import { NodeTarget } from './target/node-target.ts';
import type { Target } from './target/target.ts';
import { Clocks } from './time/clocks.ts';

/** How to reach dcache with the Redis protocol. */
export interface ClusterSettings {
  readonly addresses: readonly string[];
  readonly token: string | undefined;
  readonly tls: TlsOptions | undefined;
  readonly timeoutMs: number;
  readonly isJson: boolean;
  /** Aborts when the user interrupts the program. */
  readonly signal: AbortSignal;
}

interface CopySettings extends ClusterSettings {
  /** The TLS options for the Redis server given by the URL. */
  readonly urlTls: TlsOptions | undefined;
}

interface Endpoint {
  readonly addresses: readonly string[];
  readonly access: Access;
  /** The database specified in the URL, if any. */
  readonly database?: number | undefined;
}

/** An import or an export, in a form that is independent of the direction. */
interface CopyPlan extends Omit<ImportAction, 'kind' | 'url' | 'urlTls'> {
  /** Undefined when importing from files. */
  readonly source: Endpoint | undefined;
  readonly target: Endpoint;
}

/**
 * Signals within this interval count as one, because a wrapper such as `npx` forwards a signal that the terminal has
 * already sent.
 */
const repeatedSignalMs = 500;

/** Runs `dcache-client import` or `export`. Rejects with a `ClientError` or a `FileError`. */
export async function runCopy(action: ImportAction | ExportAction, settings: CopySettings): Promise<ExitCode> {
  const { isJson, signal } = settings;
  const plan = planOf(action, settings);
  const report = new Report(directions[action.kind], plan.isDryRun);
  ignoreRepeatedSignal(signal);
  try {
    using display = new Display(process.stderr, isJson);
    using target = await openTarget(plan, report, display);
    await new Copy(plan, settings, report, display, target).run().catch(async (error: unknown) => {
      // Report only the first error. If the import's temporary key (its fence) is left behind, the next import removes
      // it.
      await target?.release(/* shouldRetry */ false).catch(() => {});
      throw error;
    });
    await target?.release(/* shouldRetry */ true);
  } catch (error) {
    const isInterrupted = signal.aborted && (error === signal.reason || (error as Error).name === 'AbortError');
    if (!isInterrupted) throw error;
    throw new ClientError('aborted', plan.isDryRun ? 'nothing was written' : `the ${action.kind} is incomplete`);
  }
  // The report is written with a fresh signal, because an interrupt is the normal way to end --follow.
  if (isJson) printJson(report);
  else await write(process.stdout, Buffer.from(`${report.lines().join('\n')}\n`), new AbortController().signal);
  return report.isComplete ? ExitCode.ok : ExitCode.incomplete;
}

/** Assigns the cluster and the server in the URL to the roles of source and target. */
function planOf(action: ImportAction | ExportAction, settings: CopySettings): CopyPlan {
  const cluster = { addresses: settings.addresses, access: clusterAccess(settings) };
  if (action.kind === 'export') {
    const target = endpointOf(action.url, 'target', settings);
    return { ...action, source: cluster, target, files: [], isDryRun: false, maySync: false };
  }
  const { url } = action;
  return {
    ...action,
    source: url && endpointOf(url, 'source', settings),
    target: cluster,
  };
}

export function clusterAccess({ token, tls, timeoutMs }: ClusterSettings): Access {
  const passwordAdvice = 'pass a valid token with --token or --token-file, or set DCACHE_SECRET';
  return { tls, tlsFlags: clusterTlsFlags, timeoutMs, credentials: token === undefined ? [] : [token], passwordAdvice };
}

function endpointOf(
  { address, user, password, database }: SourceUrl,
  side: 'source' | 'target',
  { urlTls, timeoutMs }: CopySettings,
): Endpoint {
  const variable = `DCACHE_${side.toUpperCase()}_PASSWORD`;
  // If the URL has only a user name, as in redis://secret@host, Redis clients treat it as the password.
  const credentials = [user, password || (process.env[variable] ?? '')].filter((word) => word !== '');
  const passwordAdvice = `specify the password in the URL (redis://user:password@host) or in ${variable}`;
  return {
    addresses: [address],
    database,
    access: { tls: urlTls, tlsFlags: urlTlsFlags(side), timeoutMs, credentials, passwordAdvice },
  };
}

/** Keeps SIGINT and SIGTERM from killing the process until `repeatedSignalMs` after `signal` aborts. */
function ignoreRepeatedSignal(signal: AbortSignal): void {
  const ignore = (): void => {};
  for (const name of ['SIGINT', 'SIGTERM'] as const) {
    process.on(name, ignore);
    signal.addEventListener('abort', () => setTimeout(() => process.off(name, ignore), repeatedSignalMs).unref());
  }
}

/** Connects to the target. In a dry run, returns undefined if the cluster is unavailable. */
async function openTarget(
  { isDryRun, target: { addresses, access } }: CopyPlan,
  report: Report,
  display: Display,
): Promise<Target | undefined> {
  const notify = (text: string): void => display.print(text);
  if (report.direction.verb === 'export') return RedisTarget.open(addresses[0]!, access, notify);
  try {
    return await NodeTarget.open(addresses, access, notify);
  } catch (error) {
    if (!isDryRun || !(error instanceof ClientError) || error.code !== 'unavailable') throw error;
    report.notes.add(`no node serves Redis clients at ${addresses.join()}, so the default limits are assumed`);
    return undefined;
  }
}

/** Runs one import or export: checks both sides, copies the data, and fills in the report. */
class Copy {
  readonly #plan: CopyPlan;
  readonly #settings: ClusterSettings;
  readonly #report: Report;
  readonly #display: Display;
  readonly #target: Target | undefined;
  readonly #writer: KeyWriter;

  constructor(plan: CopyPlan, settings: ClusterSettings, report: Report, display: Display, target?: Target) {
    this.#plan = plan;
    this.#settings = settings;
    this.#report = report;
    this.#display = display;
    this.#target = target;
    this.#writer = new KeyWriter(report, target, !plan.isDryRun);
    // In --follow mode, an interrupt starts the final comparison, so it must not abort requests to the target.
    if (target && !plan.isFollowing) target.signal = settings.signal;
  }

  async run(): Promise<void> {
    const { source, isDryRun, existing } = this.#plan;
    const initialInfo = await this.#target?.info();
    const targetKeyCount = (await this.#target?.size()) ?? 0;
    if (targetKeyCount > 0 && existing === 'refuse') {
      const message = notEmptyText(this.#report.direction, targetKeyCount);
      if (!isDryRun) throw new ClientError('precondition-failed', message);
      this.#report.notes.add(message);
    }
    if (source) await this.#copyFromServer(source);
    else await this.#copyFromFiles();
    if (initialInfo) await this.#checkMemory(initialInfo);
  }

  async #copyFromFiles(): Promise<void> {
    const { files, isDryRun, existing } = this.#plan;
    await importFiles({
      files,
      writer: this.#writer,
      report: this.#report,
      display: this.#display,
      target: isDryRun ? undefined : this.#target,
      existing,
      signal: this.#settings.signal,
    });
  }

  async #copyFromServer({ addresses, access, database }: Endpoint): Promise<void> {
    const display = this.#display;
    const report = this.#report;
    const writer = this.#writer;
    const target = this.#target;
    const { signal } = this.#settings;
    const { isFollowing, isDryRun, maySync, existing } = this.#plan;
    const clocks = new Clocks(target, (text) => report.notes.add(text));
    const reconnect = (knownAddresses: readonly string[]): Promise<Source> =>
      Source.open([...new Set([...addresses, ...knownAddresses])], { access, clocks, signal });
    using source = await reconnect([]);
    if (target instanceof RedisTarget)
      await prepareExport({ source, target, existing, report, signal, database: this.#plan.target.database });
    else if (source.info.has('dcache_version') && existing === 'replace')
      throw new ClientError(
        'bad-argument',
        `cannot use --replace: ${addresses[0]} is a dcache node and may belong to the target cluster`,
      );
    await this.#checkSource(source, database ?? 0);
    const mirror = new Mirror({ writer, report, target, database });
    if (isDryRun || !target) return await this.#dryRun(source, mirror);
    if (existing === 'replace' && target instanceof NodeTarget)
      await checkImportReplacement(target, database, () => this.#estimateNeededBytes(source, database));
    if (existing === 'replace') await target.clear();
    const parts = { mirror, target, clocks, report, display, reconnect, signal };
    await new Follower({ ...parts, isFollowing, maySync, isMerging: existing === 'merge' }).run(source);
    // A key may have been copied several times, so report the count from the final comparison.
    report.keys = report.compared!;
    report.expired = 0;
  }

  /** Checks that the source is up to date and readable. Must run before anything is deleted from the target. */
  async #checkSource(source: Source, database: number): Promise<void> {
    const { isDryRun, existing } = this.#plan;
    for (const primary of source.primaries) {
      const info = await source.fetchInfo(primary, 'replication');
      const fault = linkFault(primary, info);
      if (fault && isDryRun) this.#report.problems.add(fault);
      else if (fault && (existing === 'replace' || hasNeverSynchronized(info)))
        throw new ClientError('precondition-failed', fault);
      // These throw if the server rejects SCAN or DUMP. The key does not need to exist.
      await source.pages(primary, database).next();
      await source.read(primary, database, [Buffer.from('dcache-import')]).next();
    }
  }

  /** Estimates the memory that the source's data needs, using a dry run with a separate report. */
  async #estimateNeededBytes(source: Source, database: number | undefined): Promise<number> {
    const isDryRun = true;
    const report = new Report(this.#report.direction, isDryRun);
    const target = this.#target;
    const writer = new KeyWriter(report, target, !isDryRun);
    await this.#readAll(source, new Mirror({ writer, report, target, database }));
    return report.neededBytes;
  }

  #readAll(source: Source, mirror: Mirror): Promise<void> {
    const onProgress = (keysRead: number, total: number): void => {
      this.#settings.signal.throwIfAborted();
      this.#display.showProgress(`read ${formatCount(keysRead, 'key')}`, keysRead / total);
    };
    return mirror.runPass(source, { onProgress });
  }

  async #dryRun(source: Source, mirror: Mirror): Promise<void> {
    await this.#readAll(source, mirror);
    for (const text of await describeOmissions(source)) this.#report.problems.add(text);
    const usersNote = await describeRestrictedUsers(source);
    if (usersNote) this.#report.notes.add(usersNote);
  }

  /** Reports a problem if the target evicted keys during the copy or, in a dry run, if the data would not fit. */
  async #checkMemory(initialInfo: Info): Promise<void> {
    const { problems, neededBytes, isDryRun } = this.#report;
    const maxBytes = Number(initialInfo.get('maxmemory'));
    const freeBytes = maxBytes - (this.#plan.existing === 'merge' ? Number(initialInfo.get('used_memory')) : 0);
    if (isDryRun && maxBytes > 0 && neededBytes > freeBytes)
      problems.add(`${this.#report.direction.target} has only ${formatBytes(freeBytes)} free; raise --max-bytes`);
    if (isDryRun) return;
    const evicted = Number((await this.#target!.info()).get('evicted_keys')) - Number(initialInfo.get('evicted_keys'));
    if (evicted > 0)
      problems.add(
        `${this.#report.direction.target} evicted ${formatCount(evicted, 'key')} during the copy; ${this.#report.direction.memoryAdvice}`,
      );
  }
}
