import type { Limits } from '#protocol/commands';
import type { InputGuard } from '../../config/security/input-guard.ts';
import type { Security } from '../../config/security/security.ts';
import type { BaseContext } from '../../config/settings/base-context.ts';
import type { RequestMetrics } from '../../observe/metrics-requests.ts';
import type { Tracing } from '../../observe/tracing.ts';

/** The components common to every kind of node. */
export interface NodeContext extends BaseContext {
  readonly limits: Limits;
  readonly guard: InputGuard;
  readonly tracing: Tracing;
  readonly metrics: RequestMetrics;
  readonly security: Security;
}
