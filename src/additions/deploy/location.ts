import type { Manifest } from "./manifest.ts";

/** The line of the field, or of its nearest parent that the file has. */
export function lineOf(lines: Manifest["lines"], field: string): number | undefined {
  for (let path = field; lines !== undefined; path = path.slice(0, Math.max(0, path.search(/[.[][^.[]*$/)))) {
    if (Object.hasOwn(lines, path)) return lines[path];
    if (path === "") break;
  }
  return undefined;
}

/** "web.yaml, line 12", or only the file if the line is unknown. */
export function locationOf({ source, lines }: Pick<Manifest, "source" | "lines">, field = ""): string {
  const line = lineOf(lines, field);
  return line === undefined ? source : `${source}, line ${line}`;
}
