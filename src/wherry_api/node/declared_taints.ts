/**
 * "Declared" taints are the taints that a node sets on itself with `--node-taint`, as opposed to taints set by
 * administrators.
 */

import type { Node } from "../../kinds/core/node.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";

/** The Node annotation that lists the declared taints in kubectl's syntax, separated by commas. */
export const declaredTaintsAnnotation = "wherry.io/node-taints";

export interface DeclaredTaint {
  readonly key: string;
  readonly value?: string;
  readonly effect: "NoSchedule" | "PreferNoSchedule" | "NoExecute";
}

/** Formats a taint in kubectl's syntax, such as "dedicated=db:NoSchedule". */
export function taintText({ key, value, effect }: { key: string; value?: string | undefined; effect: string }): string {
  return `${key}${value ? `=${value}` : ""}:${effect}`;
}

export function declaredTaintsOf({ metadata }: DeepReadonly<Node>): string[] {
  return (metadata?.annotations?.[declaredTaintsAnnotation] ?? "").split(",").filter((text) => text !== "");
}

/** Whether the taint is managed by Kubernetes controllers. */
export function isSystemTaint(keyOrText: string): boolean {
  return keyOrText.startsWith("node.kubernetes.io/");
}

/**
 * Returns the entries that stay in the declared-taints annotation after a write to the Node. An entry is stale if its
 * taint is not in the Node's spec. Stale entries are dropped, because an administrator might add the same taint later,
 * and the entry would then allow the node to remove that taint.
 *
 * An entry is also dropped if it was stale in `before` (the Node before the write), because versions before 0.2.1 left
 * stale entries behind. If the node itself is the writer, pass undefined for `before` to skip that check.
 */
export function remainingDeclarations(updated: DeepReadonly<Node>, before: DeepReadonly<Node> | undefined): string[] {
  const hasTaint = ({ spec }: DeepReadonly<Node>, text: string) =>
    (spec?.taints ?? []).some((one) => taintText(one) === text);
  const wasStale = (text: string) =>
    before !== undefined && declaredTaintsOf(before).includes(text) && !hasTaint(before, text);
  return declaredTaintsOf(updated).filter((text) => hasTaint(updated, text) && !wasStale(text));
}

/**
 * Whether every taint that an update adds or removes is a declared taint. A taint must be declared in the same update
 * that adds it. Otherwise, a node could declare an administrator's taint as its own, and then remove it.
 */
export function changesOnlyDeclaredTaints(updated: DeepReadonly<Node>, before: DeepReadonly<Node>): boolean {
  const taints = updated.spec?.taints ?? [];
  const oldTaints = before.spec?.taints ?? [];
  const declared = declaredTaintsOf(updated);
  const oldDeclared = declaredTaintsOf(before);
  const textWithTime = (taint: (typeof taints)[number]) => `${taintText(taint)} ${taint.timeAdded ?? ""}`;
  const taintsOnlyInSecond = (others: typeof taints, all: typeof taints) =>
    all.filter((taint) => !others.some((other) => textWithTime(other) === textWithTime(taint))).map(taintText);
  const added = taintsOnlyInSecond(oldTaints, taints);
  const removed = taintsOnlyInSecond(taints, oldTaints);
  return (
    added.every((text) => declared.includes(text) && !isSystemTaint(text)) &&
    removed.every((text) => oldDeclared.includes(text) && !isSystemTaint(text)) &&
    declared.every((text) => oldDeclared.includes(text) || added.includes(text))
  );
}
