import type { ObservedPod } from "../pod_state.ts";
import { type NodeView, withPod } from "./node_view.ts";
import type { Misfit, NodeCheck, SchedulerPlugin } from "./plugin.ts";

/** Why a pod is currently unschedulable. */
export interface Refusal {
  /** Kubernetes' words: "0/3 nodes are available: 1 Insufficient cpu, 2 node(s) were unschedulable." */
  readonly message: string;
  /** The rules that refused a node, by name: only what concerns them can help. Empty: there is no node at all. */
  readonly by: ReadonlySet<string>;
  /** By node's name; empty where a rule refused all nodes whatever they are like. */
  readonly misfits: ReadonlyMap<string, Misfit>;
}

export type Choice =
  | { readonly fitting: readonly NodeView[]; readonly refusal?: undefined }
  | { readonly fitting?: undefined; readonly refusal: Refusal };

/** Pods that nodes are kept free for, by node's name: others were ended to make room for them. */
export type Nominated = ReadonlyMap<string, readonly ObservedPod[]>;

/** Every node that the pod may run on, or why there is none. */
export function fittingNodes(
  pod: ObservedPod,
  nodes: readonly NodeView[],
  plugins: readonly SchedulerPlugin[],
  nominated: Nominated = new Map(),
): Choice {
  const none = { by: new Set<string>(), misfits: new Map<string, Misfit>() };
  if (nodes.length === 0) return { refusal: { ...none, message: "no nodes available to schedule pods" } };
  const rules = prepareRules(pod, nodes, plugins);
  if ("refusal" in rules) {
    const message = `${headOf(nodes)}: ${rules.refusal}. not found`;
    return { refusal: { ...none, message, by: new Set([rules.name]) } };
  }
  // A pod must fit beside those that are to come, and without them too, for they may not come.
  const later = nodes.map((view) => (nominated.get(view.node.metadata.name) ?? []).reduce(withPod, view));
  const laterRules = nominated.size > 0 ? prepareRules(pod, later, plugins) : undefined;
  const fitting: NodeView[] = [];
  const misfits = new Map<string, Misfit>();
  const by = new Set<string>();
  for (const [at, view] of nodes.entries()) {
    const crowded = later[at];
    const soon = laterRules && !("refusal" in laterRules) && crowded ? misfitOf(laterRules, crowded) : undefined;
    const why = soon ?? misfitOf(rules, view);
    if (why === undefined) {
      fitting.push(view);
      continue;
    }
    misfits.set(view.node.metadata.name, why.misfit);
    by.add(why.name);
  }
  if (fitting.length > 0) return { fitting };
  const reasons = [...misfits.values()].flatMap((misfit) => misfit.reasons);
  return { refusal: { message: `${headOf(nodes)}: ${counted(reasons)}.`, by, misfits } };
}

type Rules = readonly { readonly name: string; readonly check: NodeCheck }[];

function prepareRules(
  pod: ObservedPod,
  nodes: readonly NodeView[],
  plugins: readonly SchedulerPlugin[],
): Rules | { readonly name: string; readonly refusal: string } {
  const rules: { name: string; check: NodeCheck }[] = [];
  for (const plugin of plugins) {
    const check = plugin.prepare(pod, nodes);
    const { name } = plugin;
    if (typeof check === "function") rules.push({ name, check });
    else if (check !== undefined) return { name, refusal: check.refusal };
  }
  return rules;
}

function misfitOf(rules: Rules, view: NodeView): { readonly name: string; readonly misfit: Misfit } | undefined {
  for (const { name, check } of rules) {
    const misfit = check(view);
    if (misfit !== undefined) return { name, misfit };
  }
  return undefined;
}

/** Why the pod would not fit on one of the nodes as they are given; undefined: it would. */
export function misfitOn(
  pod: ObservedPod,
  view: NodeView,
  nodes: readonly NodeView[],
  plugins: readonly SchedulerPlugin[],
): Misfit | undefined {
  const rules = prepareRules(pod, nodes, plugins);
  return "refusal" in rules ? { reasons: [rules.refusal], resolvable: false } : misfitOf(rules, view)?.misfit;
}

/** "0/3 nodes are available" */
export function headOf(nodes: readonly unknown[]): string {
  return `0/${nodes.length} nodes are available`;
}

/** "1 Insufficient cpu, 2 node(s) were unschedulable" */
export function counted(texts: readonly string[]): string {
  const counts = new Map<string, number>();
  for (const text of texts) counts.set(text, (counts.get(text) ?? 0) + 1);
  return [...counts]
    .map(([text, count]) => `${count} ${text}`)
    .sort()
    .join(", ");
}
