import type { Random } from '#base';

type Words = readonly string[];

const publishing = "return redis.call('PUBLISH', ARGV[1], ARGV[2])";
const writingAndPublishing = `redis.call('INCR', KEYS[1]) ${publishing}`;

/**
 * The commands of a publisher, in rounds. Round n, from 1 on, gives `key` the value n, and then publishes `key n` on `channel`.
 * So message n belongs between the values n and n + 1.
 */
export function announcements(key: string, channel: string, rounds: number, random: Random): Words[][] {
  let hasScript = false;
  return Array.from({ length: rounds }, (_, at) => {
    const message = [channel, `${key} ${at + 1}`];
    const [write, publish] = [
      random.below(2) === 0 ? ['INCR', key] : ['SET', key, String(at + 1)],
      ['PUBLISH', ...message],
    ];
    // Consecutive scripts can count as one.
    const kind = random.below(hasScript ? 5 : 6);
    hasScript = kind >= 4;
    if (kind < 3) return [write, publish];
    if (kind === 3) return [['MULTI'], write, publish, ['EXEC']];
    if (kind === 4) return [write, ['EVAL', publishing, '0', ...message]];
    return [['EVAL', writingAndPublishing, '1', key, ...message]];
  });
}
