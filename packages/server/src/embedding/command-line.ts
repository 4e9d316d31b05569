/** The entry point through which `dcache run` parses its flags and environment variables. */

export { deriveRoot, loopbackNames } from '../security/derived-certificate.js';
export { addFlags, flagValues, newProgram, normalizeArguments, parseArguments } from '../settings/command-line.js';
export { parseDotenv } from '../settings/dotenv.js';
export type { EffectiveSetting } from '../settings/effective.js';
export { readEnvironment, variableName } from '../settings/environment.js';
export { invisibleCharacterIn } from '../settings/invisible-characters.js';
export type { ServerOptions } from '../settings/options.js';
export { expandPlaceholders } from '../settings/placeholders.js';
export { optionName, settings } from '../settings/settings.js';
export type { Setting } from '../settings/table.js';
export { unitWarnings } from '../settings/unit-warnings.js';
export { parseSetting } from '../settings/values.js';
