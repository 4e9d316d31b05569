// Seeds every property test of this process. `scripts/test.mjs` loads it before the tests, and chooses the seed.
import * as fc from 'fast-check';

fc.configureGlobal({ seed: Number(process.env.PROPERTY_SEED) });
