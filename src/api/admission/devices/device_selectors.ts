import { isRecord } from "../../../lib/record.ts";

export interface DeviceSelector {
  readonly path: string;
  readonly expression: string;
}

/** Finds every `cel: {expression: ...}` in a ResourceClaim, ResourceClaimTemplate or DeviceClass. */
export function findDeviceSelectors(value: unknown, path = ""): DeviceSelector[] {
  if (Array.isArray(value)) return value.flatMap((item, index) => findDeviceSelectors(item, `${path}[${index}]`));
  if (!isRecord(value)) return [];
  return Object.entries(value).flatMap(([name, fieldValue]) => {
    const fieldPath = path === "" ? name : `${path}.${name}`;
    // Skip metadata and opaque driver parameters. They may contain a `cel` key, but it is not a selector.
    if (name === "metadata" || name === "parameters") return [];
    if (name !== "cel" || !isRecord(fieldValue) || typeof fieldValue.expression !== "string")
      return findDeviceSelectors(fieldValue, fieldPath);
    return [{ path: `${fieldPath}.expression`, expression: fieldValue.expression }];
  });
}
