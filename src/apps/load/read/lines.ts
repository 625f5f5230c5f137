/** Maps field paths to lines, so that an error about a field can name its line. */
import { isMap, isNode, isScalar, isSeq, LineCounter, parseAllDocuments } from "yaml";
import { normalizeLineEndings } from "../../../lib/yaml/text.ts";

const maxPaths = 2000;

/**
 * Returns, for each YAML document, a map from field path (such as "spec.ports[0].port") to line number. The path "" is
 * the document itself.
 */
export function fieldLines(text: string): Record<string, number>[] {
  const lineCounter = new LineCounter();
  return parseAllDocuments(normalizeLineEndings(text), { lineCounter, uniqueKeys: false }).map(({ contents }) => {
    const lines = new Map<string, number>();
    // Traverse breadth first, so that `maxPaths` drops the deepest fields.
    const pendingNodes: [path: string, positionNode: unknown, node: unknown][] = [["", contents, contents]];
    for (const [path, positionNode, node] of pendingNodes) {
      if (lines.size >= maxPaths) break;
      if (isNode(positionNode) && positionNode.range) lines.set(path, lineCounter.linePos(positionNode.range[0]).line);
      if (isSeq(node)) for (const [at, item] of node.items.entries()) pendingNodes.push([`${path}[${at}]`, item, item]);
      if (isMap(node))
        for (const { key, value } of node.items)
          if (isScalar(key)) pendingNodes.push([`${path}${path === "" ? "" : "."}${String(key.value)}`, key, value]);
    }
    return Object.fromEntries(lines);
  });
}

/** Extracts the line numbers of one item of a Kubernetes List, with paths relative to the item. */
export function itemLines(lines: Readonly<Record<string, number>>, index: number): Record<string, number> {
  const prefix = `items[${index}]`;
  const itemEntries = Object.entries(lines).filter(([path]) => path.startsWith(prefix));
  return Object.fromEntries(itemEntries.map(([path, line]) => [path.slice(prefix.length + 1), line]));
}
