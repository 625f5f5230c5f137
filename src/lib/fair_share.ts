/**
 * Returns the highest cap for each size that keeps the total within `limit`. For example, the sizes 10, 80 and 90 with
 * a limit of 100 give a cap of 45.
 */
export function fairShare(sizes: readonly number[], limit: number): number {
  let remaining = limit;
  for (const [index, size] of sizes.toSorted((a, b) => a - b).entries()) {
    const share = remaining / (sizes.length - index);
    if (size > share) return share;
    remaining -= size;
  }
  return Number.POSITIVE_INFINITY;
}
