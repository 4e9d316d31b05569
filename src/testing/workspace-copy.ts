import { cpSync, readdirSync, symlinkSync } from 'node:fs';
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
  symlinkSync(join(root, 'node_modules'), join(target, 'node_modules'));
}
