/** Searches blocks for one page of lines. It skips the blocks that cannot be on that page. */

import { parseLoggedRequest } from "../../wherry_api/metrics/request_files.ts";
import type { BlockContent, BlockHeader } from "./block.ts";
import { distinctLines } from "./distinct.ts";
import type { Period } from "./lines.ts";
import { lineMatcher } from "./matcher.ts";
import type { FoundLine, LineOrigin, NodePage, NodeQuery } from "./node_logs.ts";
import { cutPage, RequestGroups } from "./page.ts";
import { mayBeRunOutput } from "./run_output.ts";

export interface Block {
  readonly header: BlockHeader;
  /** Higher for a block that was written later. */
  readonly position: number;
  /** Passes the block's content to `use`. Resolves to undefined, and records a gap, if it is lost or damaged. */
  read<T>(use: (content: BlockContent) => T | Promise<T>): Promise<T | undefined>;
}

/** A file of the archive, or what is not archived yet. */
export interface BlockGroup extends Period {
  /** Returns the same objects each time. */
  blocks(): readonly Block[];
}

interface RankedLine extends FoundLine {
  readonly position: number;
  readonly number: number;
}

/** This many blocks are decompressed while an earlier one is searched. */
const readAhead = 3;

export async function searchBlocks(
  all: readonly BlockGroup[],
  query: NodeQuery,
): Promise<Omit<NodePage, "gaps" | "untilUs">> {
  const select = lineSelector(all, query);
  const isForward = query.order === "oldest";
  const groups = new RequestGroups();
  let { sinceUs, untilUs } = query;
  let lines: RankedLine[] = [];
  let hasMore = false;
  const searchBlock = async (block: Block) => {
    const { header, position } = block;
    const selected = (await block.read((content) => select(block, content))) ?? [];
    const fromUs = Math.max(sinceUs, startOf(header.origin, query));
    const found = selected.filter(({ atUs }) => atUs >= fromUs && atUs < untilUs);
    if (query.groups) for (const line of found) groups.add(groupOf(line));
    if (query.groups || found.length === 0) return;
    const merged = lines.concat(found.map((line) => ({ ...header.origin, ...line, position })));
    merged.sort((a, b) => a.atUs - b.atUs || a.position - b.position || a.number - b.number);
    lines = cutPage(merged, query);
    if (lines.length === merged.length) return;
    hasMore = true;
    if (isForward) untilUs = (lines.at(-1)?.atUs ?? 0) + 1;
    else sinceUs = lines[0]?.atUs ?? 0;
  };
  const isWanted = ({ fromUs, toUs }: Period) => toUs >= sinceUs && fromUs < untilUs;
  const inOrder = (a: Period, b: Period) => (isForward ? a.fromUs - b.fromUs : b.toUs - a.toUs);
  if (query.distinct) {
    const blocks = all
      .flatMap((group) => (isWanted(group) ? group.blocks() : []))
      .filter(({ header }) => isWanted(header) && isSelected(header.origin, query))
      .map((block) => ({ ...block, sinceUs: Math.max(sinceUs, startOf(block.header.origin, query)) }));
    return { lines: await distinctLines(blocks, query), hasMore, groups: [] };
  }
  const running: Promise<void>[] = [];
  for (const group of all.toSorted(inOrder))
    for (const block of isWanted(group) ? group.blocks().toSorted((a, b) => inOrder(a.header, b.header)) : []) {
      if (!isWanted(block.header) || !isSelected(block.header.origin, query)) continue;
      if (running.push(searchBlock(block)) > readAhead) await running.shift();
    }
  await Promise.all(running);
  return { lines: lines.map(({ position: _, number: __, ...line }) => line), hasMore, groups: groups.largest() };
}

export const isSelected = (origin: LineOrigin, query: NodeQuery): boolean =>
  (query.services?.includes(origin.service) ?? true) &&
  (query.pod ?? origin.pod) === origin.pod &&
  (query.container ?? origin.container) === origin.container &&
  !(query.hidesRuns && mayBeRunOutput(origin));

const startOf = ({ app, service }: LineOrigin, { starts }: NodeQuery) =>
  Math.max(
    0,
    ...starts.filter((one) => one.app === app && (one.service ?? service) === service).map((one) => one.atUs),
  );

function groupOf({ atUs, text }: Pick<FoundLine, "atUs" | "text">) {
  const { status, method, host, path, durationMs } = parseLoggedRequest(text);
  return { status, method, host, path, count: 1, totalMs: durationMs, firstMs: atUs / 1000, lastMs: atUs / 1000 };
}

/**
 * Returns a function that gives a block's matches and their context. That does not depend on the period, so a page may
 * end between a match and its context.
 */
function lineSelector(all: readonly BlockGroup[], query: NodeQuery) {
  const { context = 0 } = query;
  const match = lineMatcher(query);
  const containerOf = ({ header: { origin } }: Block) => `${origin.service}/${origin.pod}/${origin.container}`;
  const blocks = context === 0 ? [] : all.flatMap((group) => group.blocks());
  const byContainer = Map.groupBy(blocks, containerOf);
  /** For each block, the number of its first match, and that of its last match counted from its end (-1, -2, ...). */
  const edges = new Map<Block, Promise<{ first: number | undefined; last: number | undefined } | undefined>>();
  const readEdges = ({ text }: BlockContent) => {
    const matches = match(text);
    const last = matches.at(-1);
    return { first: matches[0], last: last === undefined ? last : last - text.split("\n").length + 1 };
  };
  const edgesOf = (block: Block | undefined) => {
    if (block !== undefined && !edges.has(block)) edges.set(block, block.read(readEdges));
    return block && edges.get(block);
  };
  return async (block: Block, content: BlockContent) => {
    const siblings = byContainer.get(containerOf(block)) ?? [];
    const at = siblings.indexOf(block);
    const before = (await edgesOf(siblings[at - 1]))?.last;
    const after = (await edgesOf(siblings[at + 1]))?.first;
    const matches = match(content.text);
    if (matches.length === 0 && before === undefined && after === undefined) return [];
    const texts = content.text.split("\n");
    const timesUs = content.timesUs();
    const isMatch = new Set(matches);
    const lines: Pick<RankedLine, "atUs" | "text" | "number" | "isContext">[] = [];
    let number = 0;
    for (const center of [before ?? [], matches, after === undefined ? [] : timesUs.length + after].flat())
      for (number = Math.max(number, center - context); number <= center + context && number < timesUs.length; number++)
        lines.push({
          atUs: timesUs[number] ?? 0,
          text: texts[number] ?? "",
          number,
          isContext: isMatch.has(number) ? undefined : true,
        });
    return lines;
  };
}
