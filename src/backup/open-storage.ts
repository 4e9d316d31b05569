import { setMaxListeners } from 'node:events';
import { fileURLToPath } from 'node:url';
import { ArgumentError } from '#base';
import { cachedCredentials, credentialsFromEnv, type Environment } from './credentials.ts';
import { DirectoryStorage } from './directory-storage.ts';
import { roleProviderFromEnv } from './role-credentials.ts';
import { S3Client } from './s3-client.ts';
import { S3Storage } from './s3-storage.ts';
import type { CredentialsProvider, ObjectStorage } from './storage.ts';

export interface StorageOptions {
  /** The setting's name in error messages. Default `the backup`. */
  readonly name?: string;
  /** Default: `process.env`. */
  readonly env?: Environment;
  /** Default: taken from the environment. */
  readonly credentials?: CredentialsProvider | undefined;
  /** Aborts all requests and their retries. */
  readonly signal?: AbortSignal | undefined;
}

const supportedUrlForms = 's3://bucket/prefix or file:///absolute/directory';

/**
 * Opens a backup location without contacting it. Throws a `TypeError` if the URL is invalid. The error omits the URL,
 * which may contain a secret by mistake.
 */
export function openStorage(text: string, options: StorageOptions = {}): ObjectStorage {
  const { name = 'the backup', signal } = options;
  const invalidUrlError = (problem: string, advice: string): TypeError =>
    new ArgumentError(`${name} ${problem}; ${advice}`);
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (!url || !/^(s3|file):\/\//i.test(text))
    throw invalidUrlError('is not a supported URL', `use ${supportedUrlForms}`);
  if (url.username || url.password)
    throw invalidUrlError('contains credentials', 'set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY instead');
  const allowedParameters = url.protocol === 's3:' ? ['endpoint', 'region', 'style'] : [];
  if (url.hash || [...url.searchParams.keys()].some((key) => !allowedParameters.includes(key)))
    throw invalidUrlError(
      'has an unsupported query parameter or fragment',
      'only endpoint, region and style are supported, and only with s3://',
    );
  if (url.protocol === 'file:') {
    if (url.host)
      throw invalidUrlError('has a host or a relative path', 'use three slashes: file:///absolute/directory');
    return new DirectoryStorage(fileURLToPath(url), signal);
  }
  return openS3Storage(url, options, invalidUrlError);
}

/** Validates an `s3://` URL, completes it from the environment, and selects the credentials. */
function openS3Storage(
  url: URL,
  { env = process.env, credentials, signal }: StorageOptions,
  invalidUrlError: (problem: string, advice: string) => TypeError,
): ObjectStorage {
  const bucket = url.host;
  if (!/^[\w][\w.-]*$/.test(bucket)) throw invalidUrlError('has an invalid bucket name', `use ${supportedUrlForms}`);
  const segments = url.pathname.split('/').filter((part) => part !== '');
  if (!segments.every((part) => /^[\w.=@-]+$/.test(part)))
    throw invalidUrlError('has a special character in its prefix', 'use only letters, digits and / _ - . = @');
  const region = url.searchParams.get('region') || env['AWS_REGION'] || env['AWS_DEFAULT_REGION'] || 'us-east-1';
  if (!/^[\w-]+$/.test(region)) throw invalidUrlError('has an invalid region', 'use a name such as eu-west-1');
  const endpoint = url.searchParams.get('endpoint') || env['AWS_ENDPOINT_URL_S3'] || env['AWS_ENDPOINT_URL'];
  const style = url.searchParams.get('style') ?? undefined;
  if (style !== undefined && style !== 'path' && style !== 'virtual')
    throw invalidUrlError('has an invalid style', 'use path or virtual');
  const base = bucketUrl(bucket, region, endpoint, style);
  if (!base)
    throw invalidUrlError(
      'has an invalid endpoint',
      'use https://host or http://host:port, without credentials; style=virtual requires a DNS name',
    );
  // The caller's provider has priority, followed by keys in the environment, and then by a role.
  const staticCredentials = credentialsFromEnv(env);
  const renewingProvider =
    credentials ?? (staticCredentials ? undefined : roleProviderFromEnv(env, awsEndpoint('sts', region), signal));
  if (!renewingProvider && !staticCredentials)
    throw invalidUrlError(
      'has no credentials',
      'set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or use an ECS or EKS role',
    );
  // Every request in flight adds an abort listener.
  if (signal) setMaxListeners(0, signal);
  const location = `s3://${[bucket, ...segments].join('/')}`;
  const provide = renewingProvider ? cachedCredentials(renewingProvider) : async () => staticCredentials!;
  const client = new S3Client({ location, base, region, credentials: provide, signal });
  return new S3Storage(client, location, segments.map((part) => `${part}/`).join(''));
}

/**
 * Returns the bucket's URL with a trailing slash, or undefined if the endpoint is invalid. AWS prefers the bucket in
 * the host name, but its certificate does not cover bucket names with dots.
 */
function bucketUrl(
  bucket: string,
  region: string,
  endpoint: string | undefined,
  style: string | undefined,
): URL | undefined {
  const root = (endpoint || awsEndpoint('s3', region)).replace(/\/+$/, '');
  const isVirtual = style ? style === 'virtual' : !endpoint && /^[a-z\d-]+$/.test(bucket);
  const text = isVirtual ? `${root.replace('://', `://${bucket}.`)}/` : `${root}/${bucket}/`;
  return /^https?:\/\/[^@?#]+$/i.test(root) && URL.canParse(text) ? new URL(text) : undefined;
}

/** The default endpoint of a service. China and the European Sovereign Cloud have their own domains. */
export function awsEndpoint(service: string, region: string): string {
  let suffix = 'com';
  if (region.startsWith('cn-')) suffix = 'com.cn';
  else if (region.startsWith('eusc-')) suffix = 'eu';
  return `https://${service}.${region}.amazonaws.${suffix}`;
}
