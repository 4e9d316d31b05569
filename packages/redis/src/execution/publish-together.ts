import { DcacheError } from '@dcache/protocol/commands';
import type { Step } from './step.js';

/** Runs consecutive steps of the kind `message` with one round trip to the leader. Never rejects. */
export function publishTogether(steps: readonly Step[]): Promise<void> {
  const { server, revision } = steps[0]!.owner.client;
  const messages = steps.map(({ message }) => (message!.revision === revision ? message! : { ...message!, revision }));
  return server.publisher.publish(messages).then(
    (counts) => {
      for (let at = 0; at < steps.length; at++) steps[at]!.end(counts[at]);
    },
    (error: unknown) => {
      // Libraries do not await a PUBLISH, so an error would end the application of an embedded node. A message arrives at
      // most once, so it is reported as having no known receiver.
      const isUnconfirmed = server.outage && error instanceof DcacheError && error.code === 'unknown-outcome';
      for (const step of steps)
        if (isUnconfirmed) step.end(0);
        else step.fail(error);
    },
  );
}
