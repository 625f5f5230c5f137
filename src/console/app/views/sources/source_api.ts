import type { Source } from "../../../../sources/source.ts";
import { sourcesPath } from "../../../../sources/sources_path.ts";
import { read } from "../../api.ts";

export const sourcePath = (...parts: readonly string[]): string =>
  [sourcesPath, ...parts.map(encodeURIComponent)].join("/");

export function requestSource(method: string, path: readonly string[], body: object = {}): Promise<Source> {
  return read<Source>(sourcePath(...path), { method, body: JSON.stringify(body) });
}
