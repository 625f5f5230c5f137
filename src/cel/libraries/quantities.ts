import {
  addQuantities,
  compareQuantities,
  formatQuantity,
  parseQuantity,
  type Quantity,
  QuantityError,
  subtractQuantities,
  tryParseQuantity,
} from "../../kinds/machinery/quantity.ts";
import { traversalCost } from "../cost.ts";
import { Library } from "../functions.ts";
import { CelError, fitsInt, ObjectValue, type Value } from "../values.ts";

const nanosPerUnit = 1_000_000_000n;

/** A Kubernetes resource.Quantity, such as "1.5Gi". */
export class QuantityValue extends ObjectValue {
  readonly typeName = "kubernetes.Quantity";
  readonly quantity: Quantity;
  constructor(quantity: Quantity) {
    super();
    this.quantity = quantity;
  }
  equals(other: ObjectValue): boolean {
    return other instanceof QuantityValue && other.quantity.nanos === this.quantity.nanos;
  }
  override toString(): string {
    return formatQuantity(this.quantity);
  }
}

function quantityOf(text: string): Value {
  try {
    return new QuantityValue(parseQuantity(text));
  } catch (error) {
    if (error instanceof QuantityError) return new CelError(error.message);
    throw error;
  }
}

const toInteger = (nanos: bigint) =>
  nanos % nanosPerUnit === 0n && fitsInt(nanos / nanosPerUnit) ? nanos / nanosPerUnit : undefined;
const fromInteger = (value: bigint): Quantity => ({ nanos: value * nanosPerUnit, format: "DecimalSI" });

export const quantityLibrary = new Library()
  .add("quantity(string) -> kubernetes.Quantity", quantityOf, traversalCost())
  .add("isQuantity(string) -> bool", (text: string) => tryParseQuantity(text) !== undefined, traversalCost())
  .add("kubernetes.Quantity.sign() -> int", ({ quantity: { nanos } }: QuantityValue) =>
    nanos > 0n ? 1n : nanos < 0n ? -1n : 0n,
  )
  .add(
    "kubernetes.Quantity.isInteger() -> bool",
    ({ quantity }: QuantityValue) => toInteger(quantity.nanos) !== undefined,
  )
  .add(
    "kubernetes.Quantity.asInteger() -> int",
    ({ quantity }: QuantityValue) => toInteger(quantity.nanos) ?? new CelError("cannot convert value to integer"),
  )
  .add(
    "kubernetes.Quantity.asApproximateFloat() -> double",
    ({ quantity }: QuantityValue) => Number(quantity.nanos) / 1e9,
  )
  .add(
    "kubernetes.Quantity.isGreaterThan(kubernetes.Quantity) -> bool",
    (a: QuantityValue, b: QuantityValue) => compareQuantities(a.quantity, b.quantity) > 0,
  )
  .add(
    "kubernetes.Quantity.isLessThan(kubernetes.Quantity) -> bool",
    (a: QuantityValue, b: QuantityValue) => compareQuantities(a.quantity, b.quantity) < 0,
  )
  .add("kubernetes.Quantity.compareTo(kubernetes.Quantity) -> int", (a: QuantityValue, b: QuantityValue) =>
    BigInt(compareQuantities(a.quantity, b.quantity)),
  )
  .add(
    "kubernetes.Quantity.add(kubernetes.Quantity) -> kubernetes.Quantity",
    (a: QuantityValue, b: QuantityValue) => new QuantityValue(addQuantities(a.quantity, b.quantity)),
  )
  .add(
    "kubernetes.Quantity.add(int) -> kubernetes.Quantity",
    (a: QuantityValue, b: bigint) => new QuantityValue(addQuantities(a.quantity, fromInteger(b))),
  )
  .add(
    "kubernetes.Quantity.sub(kubernetes.Quantity) -> kubernetes.Quantity",
    (a: QuantityValue, b: QuantityValue) => new QuantityValue(subtractQuantities(a.quantity, b.quantity)),
  )
  .add(
    "kubernetes.Quantity.sub(int) -> kubernetes.Quantity",
    (a: QuantityValue, b: bigint) => new QuantityValue(subtractQuantities(a.quantity, fromInteger(b))),
  );
