import { isRecord } from "../../../lib/record.ts";
import type { YamlMapping } from "./short_syntax.ts";

/** Lists that a later file replaces instead of extending. */
const replacedLists = new Set(["command", "entrypoint", "test"]);

/**
 * For each list setting, a function that returns an entry's merge key. Entries with the same key are merged, and other
 * entries are appended.
 */
const mergeKeys: Readonly<Record<string, (entry: YamlMapping) => string>> = {
  ports: ({ host_ip, target, published, protocol }) => [host_ip, target, published, protocol ?? "tcp"].join(" "),
  volumes: ({ target }) => String(target),
  devices: ({ source, target }) => String(target ?? source),
  secrets: ({ source, target }) => String(target ?? source),
  configs: ({ source, target }) => String(target ?? source),
  env_file: ({ path }) => String(path),
};

/** A merge tag in the later file: !reset removes the value, and !override replaces it entirely. */
export interface Directive {
  readonly path: readonly string[];
  readonly kind: "reset" | "override";
}

/** Merges two Compose files. If they conflict, the later file wins. */
export function mergeMappings(
  earlier: YamlMapping,
  later: YamlMapping,
  directives: readonly Directive[] = [],
): YamlMapping {
  const out: Record<string, unknown> = { ...earlier };
  const directivesUnder = (key: string) =>
    directives.filter(({ path }) => path[0] === key).map((one) => ({ ...one, path: one.path.slice(1) }));
  for (const [key, value] of Object.entries(later)) {
    const nestedDirectives = directivesUnder(key);
    const directiveKind = nestedDirectives.find(({ path }) => path.length === 0)?.kind;
    if (directiveKind === "reset") delete out[key];
    else out[key] = directiveKind === "override" ? value : mergedValue(key, out[key], value, nestedDirectives);
  }
  return out;
}

function mergedValue(key: string, earlier: unknown, later: unknown, nestedDirectives: readonly Directive[]): unknown {
  if (later === null || later === undefined) return earlier ?? later;
  if (isRecord(earlier) && isRecord(later)) return mergeMappings(earlier, later, nestedDirectives);
  if (!Array.isArray(earlier) || !Array.isArray(later) || replacedLists.has(key)) return later;
  const mergeKey = mergeKeys[key];
  const keyOf = (entry: unknown) =>
    mergeKey !== undefined && isRecord(entry) ? mergeKey(entry) : JSON.stringify(entry);
  const entries = new Map<string, unknown>(earlier.map((entry) => [keyOf(entry), entry]));
  for (const entry of later) {
    const before = entries.get(keyOf(entry));
    entries.set(keyOf(entry), isRecord(before) && isRecord(entry) ? mergeMappings(before, entry) : entry);
  }
  return [...entries.values()];
}
