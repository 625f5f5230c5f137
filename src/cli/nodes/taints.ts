import type { Taint } from "../../kinds/core/node.ts";
import { taintEffects } from "../../kinds/core/pod/scheduling_validation.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { UsageError } from "../errors.ts";

export interface TaintChanges {
  readonly set: readonly DeepReadonly<Taint>[];
  /** An empty effect matches any effect. */
  readonly remove: readonly { readonly key: string; readonly effect: string }[];
}

/** Parses taint arguments. "key=value:Effect" and "key:Effect" add a taint, and "key:Effect-" and "key-" remove one. */
export function parseTaintChanges(args: readonly string[]): TaintChanges {
  if (args.length === 0) throw new UsageError("at least one taint update is required");
  const set: Taint[] = [];
  const remove: { key: string; effect: string }[] = [];
  for (const arg of args) {
    const isRemoval = arg.endsWith("-");
    const [, key = "", value, effect = ""] =
      /^([^=:]+)(?:=([^:]*))?(?::([A-Za-z]+))?$/.exec(isRemoval ? arg.slice(0, -1) : arg) ?? [];
    if (key === "" || (effect === "" && !isRemoval))
      throw new UsageError(
        `invalid taint spec: ${arg}: write KEY=VALUE:EFFECT or KEY:EFFECT, and KEY:EFFECT- or KEY- to remove it`,
      );
    if (effect !== "" && !taintEffects.includes(effect))
      throw new UsageError(
        `invalid taint effect: ${effect}, unsupported taint effect: it must be ${taintEffects.join(", ")}`,
      );
    if (isRemoval) remove.push({ key, effect });
    else if (set.some((other) => other.key === key && other.effect === effect))
      throw new UsageError(`duplicated taints with the same key and effect: ${key}:${effect}`);
    else set.push({ key, effect, ...(value ? { value } : {}) });
  }
  const conflicting = set.find(({ key, effect }) => remove.some((other) => matches({ key, effect }, other)));
  if (conflicting !== undefined)
    throw new UsageError(
      `can not both modify and remove the following taint(s) in the same command: ${conflicting.key}`,
    );
  return { set, remove };
}

function matches(taint: DeepReadonly<Taint>, { key, effect }: { readonly key: string; readonly effect: string }) {
  return taint.key === key && (effect === "" || taint.effect === effect);
}

/** Returns the node's taints after the changes, and the verb that kubectl prints for them. */
export function applyTaintChanges(
  node: string,
  current: readonly DeepReadonly<Taint>[],
  { set, remove }: TaintChanges,
  overwrite: boolean,
): { readonly taints: readonly DeepReadonly<Taint>[]; readonly operation: string } {
  const replaced = current.filter((taint) => set.some(({ key, effect }) => matches(taint, { key, effect })));
  if (replaced.length > 0 && !overwrite)
    throw new Error(
      `node ${node} already has ${replaced.map(({ key }) => key).join(",")} taint(s) with same effect(s) and --overwrite is false`,
    );
  for (const { key, effect } of remove)
    if (!current.some((taint) => matches(taint, { key, effect })))
      throw new Error(`taint "${effect === "" ? key : `${key}:${effect}`}" not found`);
  const kept = current.filter(
    (taint) => !replaced.includes(taint) && !remove.some((removal) => matches(taint, removal)),
  );
  const addsTaints = set.length > replaced.length;
  // The verb is "modified" if taints are both added and removed, or if existing taints are only overwritten.
  const operation = addsTaints === remove.length > 0 ? "modified" : addsTaints ? "tainted" : "untainted";
  return { taints: [...set, ...kept], operation };
}
