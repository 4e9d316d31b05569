/**
 * How messages refer to settings. The same setting is `--join` for the server, `--peers` for `dcache run`, and `peers`
 * for `embedRedis`. Code refers to a setting by its ID, which is the flag without dashes. The naming scheme is per
 * thread, because an embedded node has its own thread. (docs/design/embedded.md#names-of-settings)
 */

/** Returns what users call a setting, or undefined if their entry point does not have it. */
export type SettingNames = (id: string) => string | undefined;

const asFlag = (id: string): string => `--${id}`;
let names: SettingNames = asFlag;

/** Sets the naming scheme for this thread. Call it before loading modules that keep messages in constants. */
export function useSettingNames(next: SettingNames): void {
  names = next;
}

/** Sets the naming scheme for the duration of `run`. Use this in a thread that is shared with other code. */
export function withSettingNames<Result>(next: SettingNames, run: () => Result): Result {
  const before = names;
  names = next;
  try {
    return run();
  } finally {
    names = before;
  }
}

/** The name of a setting that every entry point has. */
export function settingName(id: string): string {
  return names(id) ?? asFlag(id);
}

/** Returns advice about a setting, or `otherwise` if the current entry point does not have that setting. */
export function settingAdvice(id: string, advise: (name: string) => string, otherwise = ''): string {
  const name = names(id);
  return name === undefined ? otherwise : advise(name);
}
