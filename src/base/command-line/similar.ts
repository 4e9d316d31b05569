/**
 * Returns the name that the user probably meant, or undefined if there is no clear match. If `input` has at least two
 * characters and some names start with it, the match must be a prefix of all those names. Otherwise, the match is the
 * name with the fewest typos, allowing about one typo per three characters.
 */
export function closestName(input: string, names: readonly string[]): string | undefined {
  const completions = names.filter((name) => input.length > 1 && name.startsWith(input));
  if (completions.length > 0) return completions.find((name) => completions.every((other) => other.startsWith(name)));
  const [nearest] = names
    .filter((name) => Math.abs(name.length - input.length) < name.length)
    .map((name) => ({ name, distance: editDistance(input, name) }))
    .filter(({ name, distance }) => distance <= Math.max(1, Math.floor(name.length / 3)))
    .toSorted((a, b) => a.distance - b.distance);
  return nearest?.name;
}

/** Counts the insertions, deletions, substitutions and transpositions needed to turn `a` into `b`. */
function editDistance(a: string, b: string): number {
  // rows[i][j] is the distance between the first i letters of a and the first j of b.
  const rows: number[][] = [Array.from({ length: b.length + 1 }, (_, j) => j)];
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    for (let j = 1; j <= b.length; j++) {
      const substitutionCost = a[i - 1] === b[j - 1] ? 0 : 1;
      let min = Math.min(rows[i - 1]![j]! + 1, row[j - 1]! + 1, rows[i - 1]![j - 1]! + substitutionCost);
      if (i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1])
        min = Math.min(min, rows[i - 2]![j - 2]! + 1);
      row.push(min);
    }
    rows.push(row);
  }
  return rows[a.length]![b.length]!;
}
