import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import {
  addQuantities,
  compareQuantities,
  milliValue,
  parseQuantity,
  type Quantity,
} from "../../kinds/machinery/quantity.ts";

/**
 * Returns a pod's effective request or limit: the sum over its containers, or the largest init container's value if
 * that is higher.
 */
export function podAmount({ spec }: Observed<Pod>, resource: string, kind: "requests" | "limits"): Quantity {
  const amountOf = (container: {
    readonly resources?: { readonly [K in typeof kind]?: Readonly<Record<string, string>> | undefined } | undefined;
  }) => parseQuantity(container.resources?.[kind]?.[resource] ?? "0");
  const containersTotal = sumOf(spec.containers.map(amountOf));
  return (spec.initContainers ?? [])
    .map(amountOf)
    .reduce((max, quantity) => (compareQuantities(quantity, max) > 0 ? quantity : max), containersTotal);
}

export function sumOf(quantities: readonly Quantity[]): Quantity {
  return quantities.reduce((sum, quantity) => addQuantities(sum, quantity), parseQuantity("0"));
}

/** `part` as a percentage of `whole`, rounded down. Returns 0 if `whole` is zero. */
export function percentOf(part: Quantity, whole: Quantity): number {
  const total = milliValue(whole);
  return total > 0 ? Math.trunc((milliValue(part) / total) * 100) : 0;
}
