import { untilAborted } from '#base';
import { sameEndpoint } from './core/members.ts';
import { joinError } from './errors.ts';
import { resolveEndpoints } from './host.ts';
import type { RunningNode } from './running-node.ts';

/** Options of `Serf.join`. */
export interface JoinOptions {
  readonly signal?: AbortSignal;
  /** Also deliver user events that were sent before the join, if members still remember them. Default false. */
  readonly replay?: boolean;
  /** Timeout for each exchange. Default: twice `streamTimeoutMs`. */
  readonly timeoutMs?: number | undefined;
  /** Joins a node only if `poolRule` accepts it. Use it for addresses that may have been reused. Default false. */
  readonly checksPool?: boolean | undefined;
  /** Called when a node has accepted the connection. */
  readonly onConnect?: () => void;
}

/**
 * Exchanges state with every node that an address resolves to. Returns undefined if any of them responded, or otherwise
 * one error that combines all failures. Never rejects. `onResponse` is called for each response, before it is merged.
 */
export async function joinAddress(
  address: string,
  { driver, endpoint }: Pick<RunningNode, 'driver' | 'endpoint'>,
  { signal, replay = false, timeoutMs, onConnect, checksPool }: JoinOptions,
  onResponse: () => void,
): Promise<Error | undefined> {
  const pushPullOptions = { ignoreOldEvents: !replay, signal, onResponse, timeoutMs, onConnect, checksPool };
  const faults: Error[] = [];
  let isReached = false;
  try {
    // A DNS lookup cannot be aborted, so the caller stops waiting for it.
    const targets = await untilAborted(resolveEndpoints(address, endpoint.port), signal);
    for (const target of targets) {
      if (sameEndpoint(target, endpoint)) {
        faults.push(new Error("this is the member's own address"));
      } else {
        try {
          await driver.pushPull(target, /* isJoin */ true, pushPullOptions);
          isReached = true;
        } catch (error) {
          faults.push(error as Error);
        }
      }
      if (signal?.aborted === true) break;
    }
  } catch (error) {
    faults.push(error as Error);
  }
  if (isReached) return undefined;
  const details = faults.map(({ message }) => message).join(', ');
  return joinError(faults, details.startsWith(address) ? details : `${address}: ${details}`);
}
