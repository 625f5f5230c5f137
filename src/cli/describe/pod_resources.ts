import { podResourcesWithOverhead } from "../../kinds/core/pod/resources.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { addQuantities, milliValue, parseQuantity, type Quantity } from "../../kinds/machinery/quantity.ts";

/** Returns a pod's effective request or limit for one resource, including the pod overhead. */
export function podResourceQuantity(
  { spec }: Pick<Observed<Pod>, "spec">,
  resource: string,
  kind: "requests" | "limits",
): Quantity {
  return podResourcesWithOverhead(spec, kind).get(resource) ?? parseQuantity("0");
}

export function sumOf(quantities: readonly Quantity[]): Quantity {
  return quantities.reduce((sum, quantity) => addQuantities(sum, quantity), parseQuantity("0"));
}

/** `part` as a percentage of `capacity`, rounded down. Returns 0 if `capacity` is zero. */
export function percentOf(part: Quantity, capacity: Quantity): number {
  const total = milliValue(capacity);
  return total > 0 ? Math.trunc((milliValue(part) / total) * 100) : 0;
}
