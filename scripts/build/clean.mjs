// Removes the output of the build, and nothing else.
import { readdirSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = join(dirname(fileURLToPath(import.meta.url)), '../..');
for (const name of readdirSync(join(root, 'packages'))) {
  rmSync(join(root, 'packages', name, 'dist'), { recursive: true, force: true });
  rmSync(join(root, 'packages', name, 'test', 'dist'), { recursive: true, force: true });
}
rmSync(join(root, 'test', 'dist'), { recursive: true, force: true });
rmSync(join(root, 'lib'), { recursive: true, force: true });
