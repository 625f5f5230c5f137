/** Computes the huge pages that a pod requests. This module does no I/O. */
import { podResources } from "../../kinds/core/pod/resources.ts";
import type { PodSpec } from "../../kinds/core/pod/spec.ts";
import { integerValue, tryParseQuantity } from "../../kinds/machinery/quantity.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";

export interface HugePageLimit {
  readonly pageBytes: number;
  readonly limitBytes: number;
}

/** Parses the page size from a name such as "hugepages-2Mi" or "HugePages-2Mi". */
function pageBytesOf(name: string): number | undefined {
  const size = tryParseQuantity(/^hugepages-(.+)$/i.exec(name)?.[1] ?? "");
  return size && integerValue(size);
}

export function hugePageLimits(spec: DeepReadonly<PodSpec>): HugePageLimit[] {
  return [...podResources(spec, "limits")].flatMap(([name, amount]) => {
    const pageBytes = name.startsWith("hugepages-") ? pageBytesOf(name) : undefined;
    return pageBytes === undefined ? [] : [{ pageBytes, limitBytes: integerValue(amount) }];
  });
}

/**
 * Returns the page size and limit for an emptyDir with the medium "HugePages" or "HugePages-SIZE". Error messages match
 * Kubernetes'.
 */
export function hugePagesOfMedium(spec: DeepReadonly<PodSpec>, medium: string): HugePageLimit {
  const [limit, secondLimit] = hugePageLimits(spec).filter(
    ({ pageBytes }) => medium === "HugePages" || pageBytes === pageBytesOf(medium),
  );
  if (limit === undefined)
    throw new Error(`medium ${medium}: hugePages storage requested, but there is no resource request for huge pages`);
  if (secondLimit !== undefined)
    throw new Error(`medium: ${medium} can't be used if container requests multiple huge page sizes`);
  return limit;
}
