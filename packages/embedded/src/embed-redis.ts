import { withStartCode } from '@dcache/base';
import { Accelerator } from './accelerate/accelerator.js';
import { callSiteOf } from './call-site.js';
import { embedWith } from './embed.js';
import type { EmbeddedOptions, EmbeddedRedis } from './options.js';

/**
 * Starts a node in a worker thread of this process. Resolves when it is ready, which with `expect` is after the
 * instances have discovered each other. It keeps the process alive until `stop`. Rejects with an error that names the
 * option if an option is invalid. When a development server runs the calling module again, the result is the node of
 * its earlier run.
 */
export function embedRedis(options: EmbeddedOptions = {}): Promise<EmbeddedRedis> {
  return embedWith(options, 'embedRedis', callSiteOf(embedRedis), Accelerator).catch((error: unknown) => {
    throw options?.signal?.aborted ? error : withStartCode(error);
  });
}
