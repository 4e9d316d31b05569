/** A pipeline whose commands take all paths, and the checks of its order. Each write increments a key of its own once. */
export interface OrderedPipeline {
  readonly commands: readonly (readonly string[])[];
  /** In the order of their writes. */
  readonly keys: readonly string[];
}

const script = "return redis.call('INCR', KEYS[1])";

export function orderedPipeline(name: string): OrderedPipeline {
  const keys = Array.from({ length: 8 }, (_, at) => `${name}:${at}`);
  const key = (at: number): string => keys[at]!;
  // PING ends a run. EXISTS must find the key before it, and not the one behind it.
  const commands = [
    ...[['INCR', key(0)], ['EXISTS', key(0), key(1)], ['INCR', key(1)], ['PING']],
    ...[['EVAL', script, '1', key(2)], ['EXISTS', key(2), key(3)], ['INCR', key(3)], ['PING']],
    ...[['MULTI'], ['INCR', key(4)], ['EXEC'], ['INCR', key(5)], ['PING']],
    ...[['INCRBYFLOAT', key(6), '1'], ['PING'], ['INCR', key(7)]],
  ];
  return { commands, keys };
}

/** Checks the replies to the commands, as they were on the wire. Returns the fault, if there is one. */
export function faultOfReplies({ commands, keys }: OrderedPipeline, replies: readonly string[]): string | undefined {
  let hasFailed = false;
  for (const [at, reply] of replies.entries()) {
    const [name] = commands[at]!;
    if (name === 'PING' || name === 'MULTI' || reply === '+QUEUED\r\n') continue;
    const isError = !/^[:$*]/.test(reply);
    const isRight = name === 'EXISTS' && hasFailed ? true : /^(\*1\r\n)?(:1|\$1\r\n1)\r\n$/.test(reply);
    if (!isError && (!isRight || (hasFailed && name !== 'EXISTS')))
      return `the commands for ${keys[0]} got the replies ${JSON.stringify(replies)}`;
    hasFailed ||= isError && name !== 'EXISTS';
  }
  return undefined;
}

/** Checks the values that the keys had at one moment. */
export function faultOfValues({ keys }: OrderedPipeline, values: readonly (string | undefined)[]): string | undefined {
  const seen = values.map((value) => value ?? '-').join(' ');
  return /^(1( |$))*(-( |$))*$/.test(seen) ? undefined : `the keys from ${keys[0]} on had the values ${seen}`;
}
