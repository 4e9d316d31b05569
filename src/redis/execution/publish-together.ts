import { DcacheError } from '#protocol/commands';
import type { Step } from './step.ts';

/** Runs consecutive `message` steps in one round trip to the leader. Never rejects. */
export function publishTogether(steps: readonly Step[]): Promise<void> {
  const { server, revision } = steps[0]!.owner.client;
  // Use the client's current revision, so that subscribers see its earlier writes before they get the messages.
  const messages = steps.map(({ message }) => (message!.revision === revision ? message! : { ...message!, revision }));
  return server.publisher.publish(messages).then(
    (counts) => {
      for (let at = 0; at < steps.length; at++) steps[at]!.end(counts[at]);
    },
    (error: unknown) => {
      // Delivery is at most once anyway.
      const isUnconfirmed =
        server.serving.hidesLostMessages && error instanceof DcacheError && error.code === 'unknown-outcome';
      for (const step of steps)
        if (isUnconfirmed) step.end(0);
        else step.fail(error);
    },
  );
}
