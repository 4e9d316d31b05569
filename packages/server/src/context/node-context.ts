import type { Limits } from '@dcache/protocol/commands';
import type { RequestMetrics } from '../observe/metrics-requests.js';
import type { Tracing } from '../observe/tracing.js';
import type { InputGuard } from '../security/input-guard.js';
import type { Security } from '../security/security.js';
import type { BaseContext } from '../settings/base-context.js';

/** The components common to every kind of node. */
export interface NodeContext extends BaseContext {
  readonly limits: Limits;
  readonly guard: InputGuard;
  readonly tracing: Tracing;
  readonly metrics: RequestMetrics;
  readonly security: Security;
}
