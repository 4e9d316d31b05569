import type { Limits } from '#protocol/commands';
import type { RequestMetrics } from '../observe/metrics-requests.ts';
import type { Tracing } from '../observe/tracing.ts';
import type { InputGuard } from '../security/input-guard.ts';
import type { Security } from '../security/security.ts';
import type { BaseContext } from '../settings/base-context.ts';

/** The components common to every kind of node. */
export interface NodeContext extends BaseContext {
  readonly limits: Limits;
  readonly guard: InputGuard;
  readonly tracing: Tracing;
  readonly metrics: RequestMetrics;
  readonly security: Security;
}
