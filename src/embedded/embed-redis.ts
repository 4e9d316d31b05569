import { withStartCode } from '#base';
import { Accelerator } from './accelerate/accelerator.ts';
import { callSiteOf } from './call-site.ts';
import { embedWith } from './embed.ts';
import type { EmbeddedOptions, EmbeddedRedis } from './options.ts';

/**
 * Starts a Redis-compatible node in a worker thread, and resolves once it is ready. If you set `expect`, that includes
 * waiting for the instances to discover each other. Rejects if an option is invalid; the error says which option.
 *
 * The node keeps the process alive until you call `stop`. If a development server reloads the calling module, the call
 * returns the node that is already running.
 */
export function embedRedis(options: EmbeddedOptions = {}): Promise<EmbeddedRedis> {
  return embedWith(options, 'embedRedis', callSiteOf(embedRedis), Accelerator).catch((error: unknown) => {
    throw options?.signal?.aborted ? error : withStartCode(error);
  });
}
