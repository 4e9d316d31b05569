import { readFileSync } from 'node:fs';

/** Allows only sources on this server, and no frames, forms or base URLs. */
const contentPolicy =
  "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

const modules =
  'page session members quorum activity dom format history chart errors key-groups value keys plain-keys redis redis-keys clients console'.split(
    ' ',
  );

/**
 * The web UI's files, keyed by URL path. They live in the `page` directory next to `src`, because they need no build.
 */
const files: Readonly<Record<string, readonly [file: string, type: string]>> = {
  '/-': ['index.html', 'text/html; charset=utf-8'],
  '/-/': ['index.html', 'text/html; charset=utf-8'],
  '/-/page.css': ['page.css', 'text/css; charset=utf-8'],
  '/-/tools.css': ['tools.css', 'text/css; charset=utf-8'],
  ...Object.fromEntries(modules.map((name) => [`/-/${name}.js`, [`${name}.js`, 'text/javascript; charset=utf-8']])),
  '/-/icon.svg': ['icon.svg', 'image/svg+xml'],
};

export const pagePaths: ReadonlySet<string> = new Set(Object.keys(files));

/**
 * Returns a web UI file with its headers, or undefined for an unknown path. The file is read on every call, because
 * speed does not matter here.
 */
export function readPageFile(
  path: string,
):
  | { readonly status: number; readonly content: string; readonly headers: Readonly<Record<string, string>> }
  | undefined {
  if (!Object.hasOwn(files, path)) return undefined;
  const [file, type] = files[path]!;
  const text = readFileSync(new URL(`./public/${file}`, import.meta.url), 'utf8');
  return {
    status: 200,
    // The links are relative, so that an application can serve the page under its own path. Without the trailing slash,
    // they would resolve against `/`, so make them absolute.
    content: path === '/-' ? text.replaceAll('="./', '="/-/') : text,
    headers: {
      'content-type': type,
      'cache-control': 'no-cache',
      'content-security-policy': contentPolicy,
      'referrer-policy': 'no-referrer',
    },
  };
}
