export default {
  compatibilityDate: '2026-12-01',
  // The plugin has an `await` at its top level.
  esbuild: { options: { target: 'esnext' } },
};
