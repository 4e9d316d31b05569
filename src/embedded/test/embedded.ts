import { embeddedModule } from '#testing';
import type { embedRedis as built } from '../index.ts';

/** `embedRedis` of the packed workspace if there is one, because its threads start faster. */
export const embedRedis: typeof built = (await import(embeddedModule)).embedRedis;
