// The command `dcache` with the bug that the variable ZOO_BUG names.
import './plant.mjs';

await import('../../src/bin/dcache.ts');
