import { BackupError } from './errors.ts';
import { type S3Client, xmlElementTexts } from './s3-client.ts';
import type { Content, ObjectStorage } from './storage.ts';

/** Whether the object is missing. A missing bucket is also a 404, but must not look like an empty backup. */
const isMissing = (status: number, code: string | undefined): boolean => status === 404 && code === 'NoSuchKey';

/** The statuses with which object stores reject concurrent writes to one key. */
const throttlingStatuses = [409, 429, 503];

/** Objects under a prefix of a bucket. It uses only GetObject, PutObject, DeleteObject and ListObjectsV2. */
export class S3Storage implements ObjectStorage {
  readonly url: string;
  readonly #client: S3Client;
  readonly #prefix: string;

  /** `prefix` is empty or ends with a slash. */
  constructor(client: S3Client, url: string, prefix: string) {
    this.#client = client;
    this.url = url;
    this.#prefix = prefix;
  }

  async get(name: string): Promise<Uint8Array | undefined> {
    const request = { method: 'GET', path: this.#prefix + name, accepts: isMissing } as const;
    const { status, body } = await this.#client.send(`read ${name}`, request);
    return status === 404 ? undefined : body;
  }

  async put(name: string, content: Content): Promise<void> {
    await this.#client.send(`write ${name}`, { method: 'PUT', path: this.#prefix + name, content });
  }

  async create(name: string, content: Content): Promise<boolean> {
    const { status } = await this.#client.send(`write ${name}`, {
      method: 'PUT',
      path: this.#prefix + name,
      headers: { 'if-none-match': '*' },
      content,
      // 412 Precondition Failed means that the object already exists.
      accepts: (status) => status === 412 || (content.mayBeThrottled === true && throttlingStatuses.includes(status)),
    });
    return status < 300;
  }

  async delete(name: string): Promise<void> {
    await this.#client.send(`delete ${name}`, { method: 'DELETE', path: this.#prefix + name, accepts: isMissing });
  }

  /** Lists all pages. A page may be empty, so only `IsTruncated` shows whether it is the last. */
  async *list(directory: string, after = ''): AsyncGenerator<string> {
    const prefix = `${this.#prefix}${directory}/`;
    const invalidListing = (problem: string): BackupError =>
      new BackupError('storage', `${this.url}: cannot list ${directory}: the response ${problem}; check the endpoint`);
    const firstPageParameters = after ? { 'start-after': prefix + after } : {};
    let lastKey = prefix + after;
    let token: string | undefined;
    for (;;) {
      const pageParameters = token ? { 'continuation-token': token } : firstPageParameters;
      const query = Object.entries({ 'list-type': '2', prefix, ...pageParameters });
      const path = `?${query.map(([name, value]) => `${name}=${encodeURIComponent(value)}`).join('&')}`;
      const xml = (await this.#client.send(`list ${directory}`, { method: 'GET', path })).body.toString();
      if (!xml.includes('</ListBucketResult>')) throw invalidListing('is not an S3 object listing');
      for (const key of xmlElementTexts(xml, 'Key')) {
        // Skip the empty object that web consoles create to represent a directory.
        if (key === prefix) continue;
        if (key <= lastKey || !key.startsWith(prefix))
          throw invalidListing('has keys that are out of order or outside the prefix');
        lastKey = key;
        yield key.slice(prefix.length);
      }
      if (xmlElementTexts(xml, 'IsTruncated')[0] !== 'true') return;
      const [next] = xmlElementTexts(xml, 'NextContinuationToken');
      if (!next || next === token) throw invalidListing('is truncated but has no continuation token');
      token = next;
    }
  }
}
