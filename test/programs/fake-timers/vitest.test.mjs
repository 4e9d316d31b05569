// The cases with Vitest's fake timers. Run by scripts/interop/interop-embedded.mjs.
import { test, vi } from 'vitest';
import cases from './cases.cjs';

const timers = { install: vi.useFakeTimers, advance: vi.advanceTimersByTime, remove: vi.useRealTimers };

for (const [name, run] of cases) test(name, () => run((entry) => import(entry), timers), 120_000);
