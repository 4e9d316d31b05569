/** How long Next.js treats an entry as fresh, and how long it may serve the entry at all, in seconds. */
export interface CacheControl {
  readonly revalidate: number | false;
  readonly expire?: number | undefined;
}

/** A page, route response, image or `fetch` result in Next.js's format. A missing page is stored as null. */
export type NextValue = {
  readonly kind: string;
  readonly headers?: Readonly<Record<string, unknown>> | undefined;
  readonly revalidate?: number | undefined;
  readonly tags?: readonly string[] | undefined;
};

/** The additional arguments of `get` and `set`. */
export interface NextContext {
  readonly kind?: string;
  readonly isFallback?: boolean;
  readonly tags?: readonly string[];
  readonly softTags?: readonly string[];
  readonly cacheControl?: CacheControl;
}

export interface StoredEntry {
  readonly lastModified: number;
  /** For a prerendered page, the time of its build. Copying its file can advance `lastModified`. */
  readonly builtMs?: number;
  readonly value: NextValue | null;
  readonly tags: readonly string[];
  readonly cacheControl?: CacheControl;
}

/** The header in which Next.js stores the tags of a page. */
const tagsHeader = 'x-next-cache-tags';

/** Builds the entry to cache, collecting its tags from the context, the value and the value's headers. */
export function toStoredEntry(
  value: NextValue | null,
  { tags = [], cacheControl }: NextContext,
  lastModified: number,
): StoredEntry {
  const header = value?.headers?.[tagsHeader];
  const allTags = [...tags, ...(value?.tags ?? []), ...(typeof header === 'string' ? header.split(',') : [])];
  return { lastModified, value, tags: allTags, ...(cacheControl && { cacheControl }) };
}
