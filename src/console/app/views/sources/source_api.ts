import type { Source } from "../../../../sources/source.ts";
import { read } from "../../api.ts";

/** Repeats `sourcesPath`, because importing it would add zod to the page. */
export const sourcePath = (...parts: readonly string[]): string =>
  ["/wherry/v1/sources", ...parts.map(encodeURIComponent)].join("/");

export function requestSource(method: string, path: readonly string[], body: object = {}): Promise<Source> {
  return read<Source>(sourcePath(...path), { method, body: JSON.stringify(body) });
}
