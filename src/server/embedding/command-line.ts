/** The entry point through which `dcache run` parses its flags and environment variables. */

export { deriveRoot, loopbackNames } from '../security/derived-certificate.ts';
export { addFlags, flagValues, newProgram, normalizeArguments, parseArguments } from '../settings/command-line.ts';
export { checkDotenv, parseDotenv } from '../settings/dotenv.ts';
export { type EffectiveSetting, parseOptions } from '../settings/effective.ts';
export { readEnvironment, variableName } from '../settings/environment.ts';
export { invisibleCharacterIn } from '../settings/invisible-characters.ts';
export type { ServerOptions } from '../settings/options.ts';
export { expandPlaceholders } from '../settings/placeholders.ts';
export { optionName, settings } from '../settings/settings.ts';
export type { Setting } from '../settings/table.ts';
export { unitWarnings } from '../settings/unit-warnings.ts';
export { parseSetting } from '../settings/values.ts';
