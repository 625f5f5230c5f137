import { isRecord } from "../../../lib/record.ts";

type Values = Record<string, unknown>;

const sourceOf = ({ valueFrom }: Values) => (isRecord(valueFrom) ? Object.keys(valueFrom).join() : "value");

/**
 * The last applied configuration, with the current form of each environment variable whose source has changed since. A
 * three-way patch then removes that source. Otherwise the variable would have two, which is invalid.
 */
export function withSwitchedVariables(original: Values | undefined, current: Values): Values | undefined {
  const merge = (old: unknown, now: unknown, key: string): unknown => {
    if (isRecord(old) && isRecord(now))
      return Object.fromEntries(Object.entries(old).map(([name, value]) => [name, merge(value, now[name], name)]));
    if (!Array.isArray(old) || !Array.isArray(now) || !["containers", "initContainers", "env"].includes(key))
      return old;
    return old.filter(isRecord).map((item) => {
      const same = now.filter(isRecord).find(({ name }) => name === item.name);
      if (key !== "env") return merge(item, same, "");
      return same !== undefined && sourceOf(same) !== sourceOf(item) ? same : item;
    });
  };
  return original?.spec === undefined ? original : { ...original, spec: merge(original.spec, current.spec, "") };
}
