import { cpSync, mkdirSync, readdirSync, readlinkSync, symlinkSync } from 'node:fs';
import { basename, join } from 'node:path';

const left = ['.git', 'node_modules', '.before-pack'];

/**
 * Copies a built workspace to `target`, an empty directory, for `npm pack`. Packing in place would move files that
 * other programs use, and two simultaneous runs would conflict. External packages are linked and not copied.
 */
export function copyWorkspace(root: string, target: string): void {
  for (const name of readdirSync(root)) {
    if (left.includes(name)) continue;
    const filter = (path: string): boolean => basename(path) !== '.before-pack';
    cpSync(join(root, name), join(target, name), {
      recursive: true,
      preserveTimestamps: true,
      verbatimSymlinks: true,
      filter,
    });
  }
  linkPackages(join(root, 'node_modules'), join(target, 'node_modules'));
}

/** Links all external packages. The links of the workspace itself are relative, so they lead into the copy. */
function linkPackages(from: string, to: string): void {
  mkdirSync(to);
  for (const entry of readdirSync(from, { withFileTypes: true })) {
    const [source, target] = [join(from, entry.name), join(to, entry.name)];
    if (entry.isSymbolicLink()) symlinkSync(readlinkSync(source), target);
    else if (entry.name === '@dcache') cpSync(source, target, { recursive: true, verbatimSymlinks: true });
    else symlinkSync(source, target);
  }
}
