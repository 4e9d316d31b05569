/** Splits items into batches of at most `maxBytes`, in order. A larger item gets its own batch. */
export function splitBatches<Item extends { readonly bytes: number }>(
  items: readonly Item[],
  maxBytes: number,
): readonly (readonly Item[])[] {
  const batches: (readonly Item[])[] = [];
  let start = 0;
  let bytes = 0;
  for (let i = 0; i < items.length; i++) {
    const size = items[i]!.bytes;
    if (i > start && bytes + size > maxBytes) {
      batches.push(items.slice(start, i));
      start = i;
      bytes = 0;
    }
    bytes += size;
  }
  if (start < items.length) batches.push(start === 0 ? items : items.slice(start));
  return batches;
}

/** Total size of the items. */
export function totalBytes(items: readonly { readonly bytes: number }[]): number {
  let sum = 0;
  for (const { bytes } of items) sum += bytes;
  return sum;
}
