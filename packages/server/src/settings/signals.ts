/**
 * A signal that is repeated within this time is the same request, in milliseconds. A terminal, systemd or Heroku signals all processes,
 * and npm passes its signal on a few milliseconds later. A person who loses patience takes longer.
 */
export const repeatedSignalMs = 1_000;
