import { ClientSocket } from '../platform/client-socket.ts';
import { Violation } from '../violation.ts';
import type { PipelineWorld } from './pipelines.ts';

const encode = (...lines: string[]): Uint8Array => Buffer.from(`${lines.join('\r\n')}\r\n`);

/**
 * A client writes and then publishes. An observer on any node must get the keyspace notifications and the tracking
 * invalidations of those writes before the message, or be disconnected. `name` is unique within the run.
 */
export function observeWrite({ scheduler, members, renewals, fail, counted }: PipelineWorld, name: string): void {
  const observed = scheduler.pick(members());
  if (!observed.node) return;
  const [from, to] = [`${name}:from`, `${name}:to`];
  const renewalsBefore = renewals();
  const publish = (): void => {
    const member = scheduler.pick(members());
    if (!member.node) return;
    const writer = new ClientSocket(
      scheduler,
      member,
      () => {},
      () => {},
    );
    // RENAME makes two changes with one revision.
    writer.send(() => encode(`SET ${from} 1 EX 60`, `RENAME ${from} ${to}`, `PUBLISH ${name} written`));
    scheduler.after(10_000, () => writer.close());
  };
  let received = '';
  const receive = (chunk: Uint8Array): void => {
    const text = Buffer.from(chunk).toString();
    received += text;
    if (text.includes('subscribe')) publish();
    if (!text.includes('written') || renewals() !== renewalsBefore) return;
    const lines = received.slice(0, received.indexOf('written')).split('\r\n');
    // After a snapshot, a null invalidates all keys.
    const lacking = !lines.includes('rename_to')
      ? 'notification'
      : !lines.includes(to) && !lines.includes('_') && 'invalidation';
    if (lacking)
      fail(
        new Violation(
          'messages',
          `on node ${observed.id}, the message of ${name} overtakes the ${lacking} of its write`,
        ),
      );
    counted('message behind its notifications');
  };
  const observer = new ClientSocket(scheduler, observed, receive, () => {});
  observer.send(() =>
    encode('HELLO 3', `CLIENT TRACKING ON BCAST PREFIX ${name}:`, `SUBSCRIBE ${name} __keyspace@0__:${to}`),
  );
  scheduler.after(10_000, () => observer.close());
}
