// The cases with Jest's fake timers. Run by scripts/interop/interop-embedded.mjs.
const timers = { install: jest.useFakeTimers, advance: jest.advanceTimersByTime, remove: jest.useRealTimers };

for (const [name, run] of require('./cases.cjs'))
  test(name, () => {
    // Some cases then load the package while the timers are fake.
    jest.resetModules();
    return run((entry) => require(entry), timers);
  }, 120_000);
