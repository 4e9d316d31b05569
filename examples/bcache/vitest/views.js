/** Counts a view of a page and returns the views of that day. */
export async function countView(cache, page) {
  return cache.increment(page, 1, '1d');
}
