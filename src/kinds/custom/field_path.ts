import { isRecord } from "../../lib/record.ts";
import { getOwn, setOwn } from "./json_value.ts";

/** Returns the value at a simple path such as ".spec.replicas", or undefined if it is absent. */
export function fieldAt(object: unknown, path: string): unknown {
  let value = object;
  for (const name of stepsOf(path)) value = isRecord(value) ? getOwn(value, name) : undefined;
  return value;
}

/** Sets the value at a simple path in `object`, creating any missing intermediate objects. */
export function setFieldAt(object: object, path: string, value: unknown): void {
  const steps = stepsOf(path);
  const last = steps.pop();
  let target: unknown = object;
  for (const name of steps) {
    if (!isRecord(target)) return;
    if (!isRecord(getOwn(target, name))) setOwn(target, name, {});
    target = getOwn(target, name);
  }
  if (isRecord(target) && last !== undefined) setOwn(target, last, value);
}

function stepsOf(path: string): string[] {
  return path.split(".").filter((step) => step !== "");
}
