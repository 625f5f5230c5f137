import { isRecord } from "../../lib/record.ts";

export interface DeviceSelector {
  readonly path: string;
  readonly expression: string;
}

/** Wherever they stand in a claim, a template or a class: `cel: {expression: ...}`. */
export function deviceSelectors(value: unknown, path = ""): DeviceSelector[] {
  if (Array.isArray(value)) return value.flatMap((item, index) => deviceSelectors(item, `${path}[${index}]`));
  if (!isRecord(value)) return [];
  return Object.entries(value).flatMap(([name, inner]) => {
    const at = path === "" ? name : `${path}.${name}`;
    // What a driver is told is its own.
    if (name === "metadata" || name === "parameters") return [];
    if (name !== "cel" || !isRecord(inner) || typeof inner.expression !== "string") return deviceSelectors(inner, at);
    return [{ path: `${at}.expression`, expression: inner.expression }];
  });
}
