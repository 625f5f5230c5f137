import { isRecord } from "../../../lib/record.ts";

type JsonObject = Record<string, unknown>;

const sourceOf = ({ valueFrom }: JsonObject) => (isRecord(valueFrom) ? Object.keys(valueFrom).join() : "value");

/**
 * Prepares the last applied configuration (`original`) for a three-way patch. An environment variable's source may have
 * been changed in the live object, for example from `value` to `valueFrom`. The result contains the live version of
 * each such variable.
 *
 * The patch then removes `valueFrom` when it restores `value`. Otherwise the variable would have both fields, which is
 * invalid.
 */
export function withLiveEnvSources(original: JsonObject | undefined, current: JsonObject): JsonObject | undefined {
  const merge = (old: unknown, live: unknown, key: string): unknown => {
    if (isRecord(old) && isRecord(live))
      return Object.fromEntries(Object.entries(old).map(([name, value]) => [name, merge(value, live[name], name)]));
    if (!Array.isArray(old) || !Array.isArray(live) || !["containers", "initContainers", "env"].includes(key))
      return old;
    return old.filter(isRecord).map((item) => {
      const liveItem = live.filter(isRecord).find(({ name }) => name === item.name);
      if (key !== "env") return merge(item, liveItem, "");
      return liveItem !== undefined && sourceOf(liveItem) !== sourceOf(item) ? liveItem : item;
    });
  };
  return original?.spec === undefined ? original : { ...original, spec: merge(original.spec, current.spec, "") };
}
