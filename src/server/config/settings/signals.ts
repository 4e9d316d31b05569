/**
 * A signal repeated within this time counts as the same request. Terminals, systemd and Heroku signal every process,
 * and npm forwards its own signal a few milliseconds later. An impatient user takes longer.
 */
export const repeatedSignalMs = 1_000;
