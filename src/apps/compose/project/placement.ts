/** Reads the constraints of `deploy.placement`. */
import type { ServiceSpec } from "./service_spec.ts";

/** The key is "hostname" or "labels.NAME", or empty for any other constraint. */
export function parseConstraint(constraint: string): { readonly key: string; readonly value: string } {
  const [, key = "", value = ""] = /^node\.(hostname|labels\.[^\s=]+)\s*==\s*(.+)$/.exec(constraint) ?? [];
  return { key, value };
}

export const placedNodeOf = (spec: ServiceSpec | undefined): string | undefined =>
  spec?.deploy?.placement?.constraints?.map(parseConstraint).findLast(({ key }) => key === "hostname")?.value;
