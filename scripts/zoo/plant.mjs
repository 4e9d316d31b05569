// Plants the bug that the variable ZOO_BUG names in all modules that are loaded later.
import { register } from 'node:module';

register('./plant-hooks.mjs', import.meta.url);
