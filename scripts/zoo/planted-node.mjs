// The command `dcache` with the bug that the variable ZOO_BUG names.
import { register } from 'node:module';

register('./plant-hooks.mjs', import.meta.url);
await import('../../packages/server/bin/dcache.js');
