import { type SiteResult, type SiteRunOptions, simulateSite } from '../failover/run.ts';
import { Violation } from '../violation.ts';

const mib = 1_048_576;
const large = { maxBytes: 8 * mib, eviction: 'sieve' } as const;
const small = { maxBytes: 2 * mib, eviction: 'none' } as const;

/** Changes the limit and the policy together. Neither pair of options evicts this data, but a mixture of them would. */
export function simulateFilledStore(options: SiteRunOptions): Promise<SiteResult> {
  return simulateSite(options, async (site) => {
    site.isIdle = true;
    const instance = site.start({ isAlone: true, settings: large });
    await site.until('the node is ready', 30_000, () => instance.isReady);
    for (let left = 40; left > 0; left--) await site.write(instance, 100_000);
    for (const settings of [small, large]) {
      await instance.stop();
      instance.settings = settings;
      instance.start();
      const state = instance.node!.replica.stateMachine;
      const hasChanged = (): boolean =>
        state.store.stats().maxBytes === settings.maxBytes && state.eviction === settings.eviction;
      await site.until('both options apply', 30_000, () => instance.isReady && hasChanged());
      if (state.keyCount !== 40) throw new Violation('settings', `${state.keyCount} of 40 keys are left`);
    }
  });
}
