import { isRecord } from "../../../lib/record.ts";

type Values = Record<string, unknown>;

const sourceOf = ({ valueFrom }: Values) => (isRecord(valueFrom) ? Object.keys(valueFrom).join() : "value");

/**
 * Returns the last applied configuration, adjusted for environment variables whose source (`value` or `valueFrom`) was
 * changed in the live object. Each such variable gets its live form, so that a three-way patch removes the live source.
 * Otherwise the patched variable would have two sources, which is invalid.
 */
export function withSwitchedVariables(original: Values | undefined, current: Values): Values | undefined {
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
