import { cache } from './cache.mjs';

export function render() {
  return `Hello, visitor ${cache.increment('visits')}`;
}
