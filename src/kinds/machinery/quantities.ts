import { addQuantities, compareQuantities, parseQuantity, type Quantity, subtractQuantities } from "./quantity.ts";

/** Quantities by resource name: Kubernetes' ResourceList. */
export type Quantities = ReadonlyMap<string, Quantity>;

export const zeroQuantity: Quantity = { nanos: 0n, format: "DecimalSI" };

/**
 * Parses a map of quantity strings. Throws QuantityError for an invalid value. Objects that have passed schema
 * validation contain only valid quantities.
 */
export function parseQuantities(texts: Readonly<Record<string, string>> | undefined): Map<string, Quantity> {
  return new Map(Object.entries(texts ?? {}).map(([name, text]) => [name, parseQuantity(text)]));
}

export function addResourceLists(a: Quantities, b: Quantities): Map<string, Quantity> {
  const sum = new Map(a);
  for (const [name, quantity] of b) sum.set(name, addQuantities(sum.get(name) ?? zeroQuantity, quantity));
  return sum;
}

/** Subtracts `b` from `a` for each resource. A resource that is missing from either map counts as zero. */
export function subtractResourceLists(a: Quantities, b: Quantities): Map<string, Quantity> {
  const difference = new Map(a);
  for (const [name, quantity] of b)
    difference.set(name, subtractQuantities(difference.get(name) ?? zeroQuantity, quantity));
  return difference;
}

/** The maximum of each resource. */
export function maxResourceLists(a: Quantities, b: Quantities): Map<string, Quantity> {
  const result = new Map(a);
  for (const [name, quantity] of b) {
    const other = result.get(name);
    if (other === undefined || compareQuantities(quantity, other) > 0) result.set(name, quantity);
  }
  return result;
}
