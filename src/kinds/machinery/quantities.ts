import { addQuantities, compareQuantities, parseQuantity, type Quantity, subtractQuantities } from "./quantity.ts";

/** Amounts by resource name: what Kubernetes calls a ResourceList. */
export type Quantities = ReadonlyMap<string, Quantity>;

export const zero: Quantity = { nanos: 0n, format: "DecimalSI" };

/** Throws QuantityError; what a kind's schema was checked for never does. */
export function quantitiesOf(texts: Readonly<Record<string, string>> | undefined): Map<string, Quantity> {
  return new Map(Object.entries(texts ?? {}).map(([name, text]) => [name, parseQuantity(text)]));
}

export function addAll(a: Quantities, b: Quantities): Map<string, Quantity> {
  const sum = new Map(a);
  for (const [name, quantity] of b) sum.set(name, addQuantities(sum.get(name) ?? zero, quantity));
  return sum;
}

/** What is in `a` only stays; what is in `b` only becomes negative. */
export function subtractAll(a: Quantities, b: Quantities): Map<string, Quantity> {
  const rest = new Map(a);
  for (const [name, quantity] of b) rest.set(name, subtractQuantities(rest.get(name) ?? zero, quantity));
  return rest;
}

/** The greater of each. */
export function atLeast(a: Quantities, b: Quantities): Map<string, Quantity> {
  const most = new Map(a);
  for (const [name, quantity] of b) {
    const other = most.get(name);
    if (other === undefined || compareQuantities(quantity, other) > 0) most.set(name, quantity);
  }
  return most;
}
