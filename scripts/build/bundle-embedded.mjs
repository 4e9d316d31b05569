// The worker thread of `dcache/embedded` as one text. The bundler of an application does not follow the path of a worker or of a
// WebAssembly file, so the module contains all that the thread needs.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const codeFile = 'embedded-thread.cjs';

/** Lets a pattern for the path of a file match the separator of Windows, too. */
export const onAnySystem = (pattern) => new RegExp(pattern.source.replaceAll('\\/', '[\\\\/]'));

/** A plugin that replaces a text in one file. */
function replacing(filter, from, to) {
  const setup = ({ onLoad }) =>
    onLoad({ filter: onAnySystem(filter) }, ({ path }) => {
      const text = readFileSync(path, 'utf8');
      const contents = text.replace(from, () => to);
      if (contents === text) throw new Error(`${path} no longer has ${from}: update scripts/build/bundle-embedded.mjs`);
      return { contents, loader: 'ts' };
    });
  return { name: `replace ${from}`, setup };
}

/** An embedded node has one thread, and no tracing. It never loads these modules. */
const unused = {
  name: 'unused parts',
  setup({ onLoad, onResolve }) {
    // The libraries for health and reflection of gRPC read files beside them. `dcache-client` needs neither.
    onLoad({ filter: onAnySystem(/src\/server\/api\/grpc\/health\.ts$/) }, () => ({
      contents: 'export class GrpcHealth { addTo() {} leave() {} stop() {} } export function addReflection() {}',
    }));
    onResolve({ filter: /^@opentelemetry\/api$|\/io\/io-threads\.ts$/ }, ({ path, kind }) =>
      kind === 'dynamic-import' ? { path: `node:unused/${path}`, external: true } : undefined,
    );
  },
};

/** Writes the code of the thread to lib/. `build` makes a bundle, `common` are the options of all bundles, and `source` finds a source file. */
export async function bundleThread(build, common, source) {
  const textOf = async (file, options) => {
    const small = { write: false, minifyWhitespace: true };
    return (await build({ ...common, entryPoints: [source(file)], ...small, ...options })).outputFiles[0].text;
  };
  const writer = Buffer.from(await textOf('raft/disk/write-worker.ts', { format: 'esm' })).toString('base64');
  const lua = readFileSync(source('lua/lua.wasm')).toString('base64');
  const page = readdirSync(source('server/observe/page/public')).map((name) => [
    name,
    readFileSync(source(`server/observe/page/public/${name}`), 'utf8'),
  ]);
  const code = await textOf('embedded/thread.ts', {
    format: 'cjs',
    define: { 'import.meta.url': '"file:///dcache/embedded.js"' },
    plugins: [
      unused,
      replacing(
        /src\/server\/observe\/page\/files\.ts$/,
        /readFileSync\(new URL\(.*\), 'utf8'\)/,
        `(${JSON.stringify(Object.fromEntries(page))})[file]`,
      ),
      replacing(
        /src\/raft\/disk\/write-worker\.ts$/,
        "new URL('./write-worker.ts', import.meta.url)",
        `new URL('data:text/javascript;base64,${writer}')`,
      ),
      replacing(
        /src\/lua\/vm\.ts$/,
        "readFileSync(new URL('./lua.wasm', import.meta.url))",
        `Buffer.from('${lua}', 'base64')`,
      ),
      ...common.plugins,
    ],
  });
  writeFileSync(join(common.outdir, codeFile), `module.exports = ${JSON.stringify(code)};\n`);
}

/** Starts the thread from its text. Bundlers would take the argument of a visible `new Worker` for a path. */
export const threadFromText = {
  name: 'the thread from its text',
  setup({ onLoad, onResolve }) {
    onResolve({ filter: /\/embedded-thread\.cjs$/ }, ({ path }) => ({ path, external: true }));
    onLoad({ filter: onAnySystem(/src\/embedded\/start-thread\.ts$/) }, () => ({
      contents: `import code from './${codeFile}';
        export const startThread = (options) =>
          Reflect.construct(process.getBuiltinModule('node:worker_threads').Worker, [code, { ...options, eval: true }]);`,
    }));
  },
};
