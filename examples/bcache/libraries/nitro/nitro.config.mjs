import { randomUUID } from 'node:crypto';

export default {
  compatibilityDate: '2026-12-01',
  // The plugin has an `await` at its top level.
  esbuild: { options: { target: 'esnext' } },
  // Nuxt sets this itself.
  runtimeConfig: { app: { buildId: randomUUID() } },
};
