import { embeddedModule } from '#testing';
import type { embedRedis as built } from '../index.ts';

/** `embedRedis` of the bundle, because its threads start faster. */
export const embedRedis: typeof built = (await import(embeddedModule)).embedRedis;
