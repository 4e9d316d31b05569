/**
 * CONFIG SET stores settings in the replicated state, so they reach nodes that join later, and survive restarts and
 * restores (docs/design/capacity.md#settings).
 */

import { checkReply, librariesKey, ReplyType, RespError } from '#protocol/commands';
import { replaceLibrariesCommand } from '#state';
import type { RespServer } from '../command/command.ts';
import { limitName } from '../shared/encodings.ts';
import { FunctionLibraries } from '../shared/function-libraries.ts';
import { parseFlags } from '../shared/notifications.ts';
import { frequencySetting, setFrequencyTracking } from './hot-keys.ts';

type Settings = readonly (readonly [name: string, text: string])[];

/** Retry limit for conflicting changes. One client wins each round, so this many can change settings concurrently. */
const maxAttempts = 100;

/**
 * Validates a setting, and returns a function that applies it on this node. Returns undefined for an unknown name, and
 * throws a `RespError` for an invalid value.
 */
export function prepareSetting(name: string, text: string, server: RespServer): (() => void) | undefined {
  const { notifications, tracking, metrics, encodingLimits } = server;
  switch (name) {
    case 'notify-keyspace-events':
      // Called only to validate the flags.
      parseFlags(text);
      return setter(notifications, 'flags', text);
    case 'tracking-table-max-keys':
      return setter(tracking, 'maxKeys', parseIntegerSetting(text));
    case 'latency-monitor-threshold':
      return setter(metrics.slow, 'thresholdMs', parseIntegerSetting(text));
    case frequencySetting:
      if (!/^(yes|no)$/i.test(text)) throw new RespError("argument must be 'yes' or 'no'");
      return () => setFrequencyTracking(/yes/i.test(text), server);
    default: {
      const limit = limitName(name);
      return limit && setter(encodingLimits, limit, parseIntegerSetting(text, { allowsNegative: true }));
    }
  }
}

function setter<Target, Key extends keyof Target>(target: Target, key: Key, value: Target[Key]): () => void {
  return () => {
    target[key] = value;
  };
}

function parseIntegerSetting(text: string, { allowsNegative = false } = {}): number {
  const pattern = allowsNegative ? /^-?\d+$/ : /^\d+$/;
  const number = Number(text);
  if (pattern.test(text) && Number.isSafeInteger(number)) return number;
  throw new RespError("argument couldn't be parsed into an integer");
}

/**
 * Applies the stored settings now, and each later change at its position in the log. For example, all nodes start
 * sending keyspace notifications at the same write.
 */
export function followSettings(server: RespServer): void {
  if (!server.hasCache) return;
  const apply = (value: Uint8Array | undefined): void => {
    try {
      for (const [name, text] of FunctionLibraries.decode(value).settings) prepareSetting(name, text, server)?.();
    } catch (error) {
      server.logger.warn({ err: error }, 'failed to apply the settings stored by CONFIG SET; set them again');
    }
  };
  // The settings share a hidden entry with the function libraries.
  server.cache.listenToLibraries?.(apply);
  apply(server.cache.store.get(librariesKey)?.value);
}

/**
 * Resolves once the settings are in the log and in effect on this node. A node that uses an engine has no log, so it
 * applies them only locally.
 */
export async function storeSettings(settings: Settings, server: RespServer): Promise<void> {
  if (settings.length === 0) return;
  if (server.hasCache) await writeToLog(settings, server);
  else for (const [name, text] of settings) prepareSetting(name, text, server)!();
}

/** Merges settings into the entry that they share with the function libraries, retrying on a conflict. */
async function writeToLog(settings: Settings, { cache }: RespServer): Promise<void> {
  const read = () => cache.readStore({ level: 'linearizable' }, () => cache.store.get(librariesKey));
  for (let attempt = 0; attempt < maxAttempts; attempt++) {
    const found = await read();
    const current = FunctionLibraries.decode(found?.value);
    if (settings.every(([name, text]) => current.settings.get(name) === text)) return;
    const value = new FunctionLibraries(current.all, [...current.settings, ...settings]).encode();
    const reply = await cache.write(replaceLibrariesCommand(value, found?.revision));
    if (reply.type === ReplyType.preconditionFailed) continue;
    checkReply(reply.results?.[0] ?? reply);
    // Wait until the write is applied locally, because a follower may get the reply first.
    await read();
    return;
  }
  throw new RespError('TRYAGAIN other clients keep changing settings or functions concurrently');
}
