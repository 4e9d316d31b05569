// Writes the type declarations of the package. They contain only what the entry points need, so that users need no type
// packages for the rest. One set of `.d.cts` files serves `import` and `require`, which load the same classes.
import { writeFileSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { join } from 'node:path';

/** `entries` maps names to source files, and `external` lists the packages that the declarations may import. */
export async function bundleTypes(entries, external, directory) {
  // These take long to load, and most runs of the caller find that lib/ is up to date.
  const [{ build }, { dts }] = await Promise.all([import('rolldown'), import('rolldown-plugin-dts')]);
  const asCommonJs = (name) => `${name.replace(/\.d$/, '')}.d.cts`;
  await build({
    input: entries,
    external: (id) => isBuiltin(id) || external.includes(id),
    plugins: [dts({ generator: 'oxc', dtsOnly: true, oxc: { stripInternal: true } })],
    checks: { bundlerTimings: false },
    output: {
      dir: directory,
      entryFileNames: ({ name }) => asCommonJs(name),
      chunkFileNames: ({ name }) => asCommonJs(`parts/[hash]-${name}`),
    },
  });
  // With a CommonJS declaration alone, TypeScript would accept a default import, which fails at run time.
  for (const name of Object.keys(entries))
    writeFileSync(join(directory, `${name}.d.ts`), `export * from './${name}.cjs';\n`);
}
