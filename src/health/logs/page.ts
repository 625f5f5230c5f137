/** Limits a search's result, for one node and for all of them alike. */
import { maxRequestGroups, type RequestGroup } from "../../wherry_api/metrics/logs.ts";
import type { FoundLine, NodeQuery } from "./node_logs.ts";

const maxPageLength = 2 << 20;

/**
 * Returns the first or last of the sorted `lines`. The lines of one instant stay together, so the time of the last line
 * is all that the next page needs.
 */
export function cutPage<Line extends FoundLine>(
  lines: readonly Line[],
  { order, limit }: Pick<NodeQuery, "order" | "limit">,
): Line[] {
  const ordered = order === "oldest" ? lines : lines.toReversed();
  let count = 0;
  let length = 0;
  for (const { atUs, text } of ordered) {
    if ((count >= limit || length >= maxPageLength) && atUs !== ordered[count - 1]?.atUs) break;
    count++;
    length += text.length;
  }
  return order === "oldest" ? lines.slice(0, count) : lines.slice(lines.length - count);
}

export class RequestGroups {
  readonly #groups = new Map<string, RequestGroup>();

  add(group: RequestGroup): void {
    // A broken page fails for each of its IDs.
    const pattern = group.path.replace(/(?<=\/)\d+(?=\/|$)/g, "#");
    const key = `${group.status} ${group.method} ${group.host} ${pattern}`;
    const {
      count = 0,
      totalMs = 0,
      firstMs = group.firstMs,
      lastMs = group.lastMs,
      path = group.path,
    } = this.#groups.get(key) ?? {};
    this.#groups.set(key, {
      ...group,
      path: path === group.path ? path : pattern,
      count: count + group.count,
      totalMs: totalMs + (group.totalMs ?? 0),
      firstMs: Math.min(firstMs, group.firstMs),
      lastMs: Math.max(lastMs, group.lastMs),
    });
    if (this.#groups.size < 500 * maxRequestGroups) return;
    // A scanner can request millions of paths. The frequent ones survive this.
    const largest = this.largest();
    this.#groups.clear();
    for (const one of largest) this.add(one);
  }

  largest(): RequestGroup[] {
    return [...this.#groups.values()].sort((a, b) => b.count - a.count).slice(0, maxRequestGroups);
  }
}
