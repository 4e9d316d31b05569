// The entry point `dcache/embedded`. Like the executable, it sits above the package that it loads.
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
