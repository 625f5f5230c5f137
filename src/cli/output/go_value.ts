import { isRecord } from "../../lib/record.ts";

/** Formats a value as Go does, with maps and lists in brackets. */
export function formatGoValue(value: unknown, missing = "<nil>"): string {
  if (value === undefined || value === null) return missing;
  if (Array.isArray(value)) return `[${value.map((item) => formatGoValue(item)).join(" ")}]`;
  if (isRecord(value)) {
    const keys = Object.keys(value).sort();
    return `map[${keys.map((key) => `${key}:${formatGoValue(value[key])}`).join(" ")}]`;
  }
  return String(value);
}
