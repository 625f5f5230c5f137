import type { Manifest } from "./manifest.ts";

/** Returns the field's line number in its file. If the field is absent, returns the line of its nearest ancestor. */
export function lineOf(lines: Manifest["lines"], field: string): number | undefined {
  for (let path = field; lines !== undefined; path = path.slice(0, Math.max(0, path.search(/[.[][^.[]*$/)))) {
    if (Object.hasOwn(lines, path)) return lines[path];
    if (path === "") break;
  }
  return undefined;
}

/** Formats a field's location, such as "web.yaml, line 12". Returns only the file name if the line is unknown. */
export function locationOf({ source, lines }: Pick<Manifest, "source" | "lines">, field = ""): string {
  const line = lineOf(lines, field);
  return line === undefined ? source : `${source}, line ${line}`;
}
