/** The taints that a node has given itself with `--node-taint`, as opposed to those of administrators. */

import type { Node } from "../../../kinds/core/node.ts";
import type { DeepReadonly } from "../../../kinds/schema.ts";

/** Lists them in kubectl's syntax, separated by commas. */
export const declaredTaintsAnnotation = "wherry.io/node-taints";

export interface DeclaredTaint {
  readonly key: string;
  readonly value?: string;
  readonly effect: "NoSchedule" | "PreferNoSchedule" | "NoExecute";
}

/** "dedicated=db:NoSchedule" */
export function taintText({ key, value, effect }: { key: string; value?: string | undefined; effect: string }): string {
  return `${key}${value ? `=${value}` : ""}:${effect}`;
}

export function declaredTaintsOf({ metadata }: DeepReadonly<Node>): string[] {
  return (metadata?.annotations?.[declaredTaintsAnnotation] ?? "").split(",").filter((text) => text !== "");
}

/** Controllers set and remove the taints with these keys. */
export function isSystemTaint(keyOrText: string): boolean {
  return keyOrText.startsWith("node.kubernetes.io/");
}

/**
 * The declarations that remain after a write. A declaration ends with its taint, so the same taint is the
 * administrator's if the administrator adds it later. `before` is given unless the node itself writes; it covers the
 * declarations that an earlier release kept after their taints were gone.
 */
export function remainingDeclarations(now: DeepReadonly<Node>, before: DeepReadonly<Node> | undefined): string[] {
  const has = ({ spec }: DeepReadonly<Node>, text: string) =>
    (spec?.taints ?? []).some((one) => taintText(one) === text);
  const hadEnded = (text: string) =>
    before !== undefined && declaredTaintsOf(before).includes(text) && !has(before, text);
  return declaredTaintsOf(now).filter((text) => has(now, text) && !hadEnded(text));
}

/**
 * Whether an update adds and removes only declared taints. A taint counts as declared only if it was recorded in the
 * update that added it, so a node cannot claim and then remove an administrator's taint.
 */
export function changesOnlyDeclaredTaints(now: DeepReadonly<Node>, before: DeepReadonly<Node>): boolean {
  const [taints, oldTaints] = [now.spec?.taints ?? [], before.spec?.taints ?? []];
  const [declared, oldDeclared] = [declaredTaintsOf(now), declaredTaintsOf(before)];
  const timed = (taint: (typeof taints)[number]) => `${taintText(taint)} ${taint.timeAdded ?? ""}`;
  const missingFrom = (others: typeof taints, all: typeof taints) =>
    all.filter((taint) => !others.some((other) => timed(other) === timed(taint))).map(taintText);
  const [added, removed] = [missingFrom(oldTaints, taints), missingFrom(taints, oldTaints)];
  return (
    added.every((text) => declared.includes(text) && !isSystemTaint(text)) &&
    removed.every((text) => oldDeclared.includes(text) && !isSystemTaint(text)) &&
    declared.every((text) => oldDeclared.includes(text) || added.includes(text))
  );
}
