/** Searches for one line of each pattern, within bounds on time and memory. */
import { type CountedLine, errorWords, LinePatterns, maxLineLength } from "../diagnosis/line_patterns.ts";
import type { BlockContent, BlockHeader } from "./block.ts";
import { lineMatcher } from "./matcher.ts";
import type { FoundLine, LineOrigin, NodeQuery } from "./node_logs.ts";

export interface DistinctBlock {
  readonly header: BlockHeader;
  read<T>(use: (content: BlockContent) => T): Promise<T | undefined>;
  /** The start of the period, for this block's service. */
  readonly sinceUs: number;
}

/** How much of each service's log is read in full. */
const fullLength = { oldest: 32 << 20, newest: 8 << 20 };
/** How many further blocks are read. */
const maxFurtherBlocks = { oldest: 128, newest: 8 };
const matchErrors = lineMatcher({ regex: `(?i)${errorWords.source}` });

/**
 * Reads from the end that `order` names. Beyond `fullLength`, a search from the oldest line looks only for error words,
 * in evenly spaced blocks. One from the newest also reads each pod's first block, which has the lines of a start.
 */
export async function distinctLines(all: readonly DistinctBlock[], query: NodeQuery): Promise<FoundLine[]> {
  const { order = "newest", untilUs } = query;
  const found: FoundLine[] = [];
  for (const blocks of Map.groupBy(all, ({ header }) => header.origin.service).values()) {
    const patterns = new LinePatterns<CountedLine & { readonly origin: LineOrigin }>();
    let length = 0;
    const read = ({ header: { origin }, sinceUs, ...block }: DistinctBlock, match?: typeof matchErrors) =>
      block.read((content) => {
        const log = content.text.split("\n");
        const timesUs = content.timesUs();
        for (const at of match?.(content.text) ?? log.keys()) {
          const atUs = timesUs[at] ?? -1;
          if (atUs < sinceUs || atUs >= untilUs) continue;
          const text = log[at]?.slice(0, maxLineLength) ?? "";
          const atMs = atUs / 1000;
          patterns.add({ origin, text, firstMs: atMs, lastMs: atMs, count: 1 }, log, at);
          // A line costs time, however short it is.
          length += Math.max(100, text.length);
        }
      });
    const sorted = blocks.toSorted((a, b) => a.header.fromUs - b.header.fromUs);
    const rest = order === "oldest" ? sorted : sorted.toReversed();
    const starts = [...Map.groupBy(sorted, ({ header }) => header.origin.pod).values()].map(([first]) => first);
    for (let block = rest.shift(); block !== undefined; block = length < fullLength[order] ? rest.shift() : undefined)
      await read(block);
    const step = Math.ceil(rest.length / maxFurtherBlocks.oldest);
    const further = rest.filter((block, at) => (order === "oldest" ? at % step === 0 : starts.includes(block)));
    for (const block of further.slice(0, maxFurtherBlocks[order]))
      await read(block, order === "oldest" ? matchErrors : undefined);
    for (const { origin, text, firstMs, lastMs, count } of patterns.byPattern.values())
      found.push({ ...origin, text, atUs: Math.round(firstMs * 1000), repeats: { count, lastMs } });
  }
  return found.sort((a, b) => a.atUs - b.atUs);
}
