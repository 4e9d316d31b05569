// The `dcache/embedded` entry point. It lives outside `src`, because `@dcache/embedded` depends on this package.
export type {
  BackupStatus,
  EmbeddedError,
  EmbeddedEvents,
  EmbeddedOptions,
  EmbeddedRedis,
  EmbeddedStatus,
  FetchHandler,
  NodeHandler,
} from '@dcache/embedded';
export { embedRedis } from '@dcache/embedded';
