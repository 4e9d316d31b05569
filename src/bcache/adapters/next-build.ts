import { existsSync, readFileSync, statSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { dirname, join, resolve } from 'node:path';
import { digestOf, isNextWorker } from './next-cache.ts';

/** What Next.js passes to the constructor of a `cacheHandler`. */
export interface NextSetup {
  readonly revalidatedTags?: readonly string[];
  readonly serverDistDir?: string;
  readonly fs?: unknown;
  readonly dev?: boolean;
  readonly flushToDisk?: boolean;
  readonly _requestHeaders?: Readonly<Record<string, unknown>>;
}

type FileCache = new (setup: object) => { get(key: string, context: object): Promise<unknown> };

const idLength = 16;
const fileCacheModule = 'next/dist/server/lib/incremental-cache/file-system-cache.js';

/** The output of `next build` that this server runs. */
export class NextBuild {
  /** Identifies the build. Empty if there is no finished build. */
  readonly id: string = '';
  /** The modification time of BUILD_ID, which Next.js writes before it prerenders pages. */
  readonly builtAtMs: number = 0;
  readonly #directory: string;
  readonly #revalidationSecret: string | undefined;
  /** The paths for which `getStaticProps` returned `notFound` during the build. */
  readonly #notFoundPaths: ReadonlySet<string> = new Set();
  readonly #replacedKeys = new Set<string>();
  /** Next.js's default handler class. Undefined until it is first needed, and null if it failed to load. */
  #FileCache: FileCache | null | undefined;

  constructor({ serverDistDir = '', dev }: NextSetup) {
    this.#directory = resolve(serverDistDir, '..');
    const buildId = serverDistDir === '' || dev ? undefined : this.#read('BUILD_ID');
    if (buildId === undefined) return;
    // With a deployment ID, all builds have the same BUILD_ID.
    const { config } = JSON.parse(this.#read('required-server-files.json') ?? '{}');
    const deploymentId = process.env['NEXT_DEPLOYMENT_ID'] || config?.deploymentId || '';
    this.id = digestOf(`${buildId}:${deploymentId}`).slice(0, idLength);
    this.builtAtMs = statSync(this.#path('BUILD_ID')).mtimeMs;
    const manifest = JSON.parse(this.#read('prerender-manifest.json') ?? '{}');
    this.#notFoundPaths = new Set(manifest.notFoundRoutes);
    // The location of the secret that `res.revalidate()` sends depends on the version of Next.js.
    const props = JSON.parse(this.#read('server/preview-props.json') ?? 'null') ?? manifest;
    this.#revalidationSecret = (props.preview ?? props).previewModeId;
  }

  /** Whether the request comes from `res.revalidate()` in the Pages Router. */
  isOnDemand({ _requestHeaders: headers }: NextSetup): boolean {
    return this.#revalidationSecret !== undefined && headers?.['x-prerender-revalidate'] === this.#revalidationSecret;
  }

  /** Whether the page did not exist at build time. */
  wasNotFound(cacheKey: string): boolean {
    // Recent versions of Next.js put the route and `/$` before the path. A page's key for `/` is `/index`.
    const path = cacheKey.replace(/^.*?\/\$(?=\/)/, '');
    return this.#notFoundPaths.has(path) || this.#notFoundPaths.has(path.replace(/^\/index(\/|$)/, '/'));
  }

  /** Reads a prerendered page with Next.js's default handler, because the file layout changes between versions. */
  async readPage({ fs, serverDistDir }: NextSetup, key: string, context: object): Promise<unknown> {
    if (this.id === '' || fs === undefined || isNextWorker()) return undefined;
    if (this.#FileCache === undefined) this.#FileCache = this.#loadFileCache();
    if (this.#FileCache === null) return undefined;
    return new this.#FileCache({ fs, serverDistDir, flushToDisk: false, revalidatedTags: [] }).get(key, context);
  }

  /** Whether a newer rendering has replaced the prerendered page. */
  isReplaced(key: string): boolean {
    return this.#replacedKeys.has(key) || existsSync(this.#markerPathOf(key));
  }

  /** Records on disk that a prerendered page is outdated, so that it does not return after all servers restart. */
  async markReplaced({ flushToDisk }: NextSetup, key: string): Promise<void> {
    if (this.#replacedKeys.has(key)) return;
    this.#replacedKeys.add(key);
    if (!flushToDisk) return;
    const marker = this.#markerPathOf(key);
    try {
      await mkdir(dirname(marker), { recursive: true });
      await writeFile(marker, '');
    } catch {
      // On a read-only file system, only the running servers remember it.
    }
  }

  #loadFileCache(): FileCache | null {
    let reason = '';
    for (const directory of [this.#directory, process.cwd()]) {
      try {
        return createRequire(`${directory}/`)(fileCacheModule).default;
      } catch (error) {
        reason = (error as Error).message;
      }
    }
    const message = `bcache: prerendered pages will be rendered again, because this version of Next.js is not supported: ${reason}`;
    process.emitWarning(message, { type: 'CacheWarning' });
    return null;
  }

  #markerPathOf(key: string): string {
    return this.#path(join('bcache-replaced', digestOf(key)));
  }

  #path(name: string): string {
    return join(this.#directory, name);
  }

  #read(name: string): string | undefined {
    return existsSync(this.#path(name)) ? readFileSync(this.#path(name), 'utf8') : undefined;
  }
}
