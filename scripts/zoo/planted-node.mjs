// The command `dcache` with the bug that the variable ZOO_BUG names.
import './plant.mjs';

await import('../../packages/server/bin/dcache.js');
