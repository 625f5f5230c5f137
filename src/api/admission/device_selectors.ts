import { isRecord } from "../../lib/record.ts";

export interface DeviceSelector {
  readonly path: string;
  readonly expression: string;
}

/** Finds every `cel: {expression: ...}` in a ResourceClaim, ResourceClaimTemplate or DeviceClass. */
export function deviceSelectors(value: unknown, path = ""): DeviceSelector[] {
  if (Array.isArray(value)) return value.flatMap((item, index) => deviceSelectors(item, `${path}[${index}]`));
  if (!isRecord(value)) return [];
  return Object.entries(value).flatMap(([name, inner]) => {
    const fieldPath = path === "" ? name : `${path}.${name}`;
    // Skip metadata and opaque driver parameters. They may contain a `cel` key, but it is not a selector.
    if (name === "metadata" || name === "parameters") return [];
    if (name !== "cel" || !isRecord(inner) || typeof inner.expression !== "string")
      return deviceSelectors(inner, fieldPath);
    return [{ path: `${fieldPath}.expression`, expression: inner.expression }];
  });
}
