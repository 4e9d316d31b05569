import type { Clock, Logger } from '@dcache/base';
import type { Limits } from '@dcache/protocol/commands';
import type { RequestMetrics } from '../observe/metrics-requests.js';
import type { Tracing } from '../observe/tracing.js';
import type { InputGuard } from '../security/input-guard.js';
import type { Security } from '../security/security.js';
import type { ResolvedOptions } from '../settings/options.js';

/** What every node has, wherever its data is. */
export interface NodeContext {
  readonly settings: ResolvedOptions;
  readonly limits: Limits;
  readonly guard: InputGuard;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly tracing: Tracing;
  readonly metrics: RequestMetrics;
  readonly security: Security;
}
