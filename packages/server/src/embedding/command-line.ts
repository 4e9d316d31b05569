/** What `dcache run` uses to read its flags and environment variables. */

export { deriveRoot, loopbackNames } from '../security/derived-certificate.js';
export { addFlags, flagValues, newProgram, normalizeArguments } from '../settings/command-line.js';
export { readEnvironment } from '../settings/environment.js';
export type { ServerOptions } from '../settings/options.js';
export { optionName, settings } from '../settings/settings.js';
export type { Setting } from '../settings/table.js';
export { parseSetting } from '../settings/values.js';
