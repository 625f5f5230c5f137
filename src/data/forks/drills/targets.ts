/** Decides what is drilled, and what is remembered of it. The functions here are pure. */

import type { DeploymentRecord } from "../../../apps/model/record/record.ts";
import { type InventoryInput, takeInventory } from "../../../cluster/inventory/inventory.ts";
import { type Workload, workloadsOf } from "../../../cluster/inventory/workloads.ts";
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import { type Drill, drillsOf, drillTitle, summarizeDrills } from "../../../wherry_api/storage/drills.ts";
import { isFork } from "../../../wherry_api/storage/fork.ts";
import { copyOfAnnotation } from "../../../wherry_api/storage/namespace_copy.ts";

export type DrillTarget = Pick<Drill, "namespace" | "app">;

export interface ListedTarget extends DrillTarget {
  /** When it was last drilled, or else when its namespace was created. */
  readonly sinceMs: number;
}

const isOfApp = ({ objects }: DeploymentRecord, { namespace, name }: Workload) =>
  objects.some(
    (one) =>
      one.namespace === namespace &&
      (one.kind === "StatefulSet"
        ? name.replace(/-\d+$/, "") === `pod/${one.name}`
        : name === `${one.kind.toLowerCase()}/${one.name}`),
  );

/**
 * Lists the deployed apps that run. A namespace in which another workload has data is drilled as a whole instead.
 * The one that has waited longest comes first.
 */
export function drillTargets(input: InventoryInput, records: readonly DeploymentRecord[]): ListedTarget[] {
  const running = workloadsOf(input).filter(({ isIdle }) => !isIdle);
  const withData = takeInventory(input)
    .filter(({ coverage }) => coverage.action === "save" || coverage.action === "invalid")
    .flatMap(({ workloads }) => workloads.filter(({ isIdle }) => !isIdle));
  const targets = (input.namespaces ?? []).flatMap((object) => {
    const { name: namespace, annotations, creationTimestamp, deletionTimestamp } = object.metadata;
    if (isFork(object) || annotations?.[copyOfAnnotation] || deletionTimestamp || namespace.startsWith("kube-"))
      return [];
    const apps = records.filter((one) => one.id.namespace === namespace && running.some((each) => isOfApp(one, each)));
    const hasOtherData = withData.some((one) => one.namespace === namespace && !apps.some((app) => isOfApp(app, one)));
    return (hasOtherData ? [undefined] : apps.map(({ id }) => id.name)).map((app) => {
      const last = drillsOf(object).find((drill) => drillTitle(drill) === drillTitle({ namespace, app }));
      return { namespace, app, sinceMs: timeMs(last?.at ?? creationTimestamp) ?? 0 };
    });
  });
  return targets.sort((a, b) => a.sinceMs - b.sinceMs);
}

const keptPerApp = 5;

/**
 * Returns a namespace's drills after `drill`. Those of an app that is not among `current` are dropped, because no
 * scheduled drill would ever replace them.
 */
export function withDrill(earlier: readonly Drill[], drill: Drill, current: readonly DrillTarget[]): Drill[] {
  const titles = new Set([drill, ...current].map(drillTitle));
  const all = [drill, ...earlier.filter((one) => titles.has(drillTitle(one)))];
  const kept = new Set([
    ...[...Map.groupBy(all, drillTitle).values()].flatMap((drills) => drills.slice(0, keptPerApp)),
    ...summarizeDrills(all).flatMap(({ lastRun, lastPassed }) => [lastRun, lastPassed]),
  ]);
  return all.filter((one) => kept.has(one));
}
