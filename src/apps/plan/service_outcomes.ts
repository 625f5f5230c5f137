/** Says what a checked plan does to each service, in the words of an app's owner. This module does no I/O. */

import type { AnyObject } from "../../client/rest/object.ts";
import { fieldOf } from "../../lib/record.ts";
import type { Bundle } from "../model/bundle.ts";
import { domainsOf, isClosedByLabels } from "../model/objects/exposure.ts";
import { ingressRulesOf } from "../model/objects/fields.ts";
import type { LiveObject } from "../model/objects/manifest.ts";
import { keyOf } from "../model/objects/manifest.ts";
import { isStopped } from "../model/objects/stopped.ts";
import { backendNames, belongsToAny, selects } from "../model/objects/usage.ts";
import { containersOf, isActive, isKind, isTopLevelWorkload, targetKey } from "../model/objects/workloads.ts";
import { hasWritableVolume } from "./facts/app_data.ts";
import type { ClusterSnapshot, Plan } from "./facts/plan.ts";
import type { Change, ServiceOutcome } from "./facts/preview_types.ts";

/** A step that has passed its dry run. */
export interface CheckedStep {
  readonly target: LiveObject;
  readonly change: Change;
  /** An updated object, as the server would store it. */
  readonly after?: AnyObject | undefined;
  readonly replacesPods?: boolean | undefined;
}

export function serviceOutcomes(
  { objects }: ClusterSnapshot,
  { hazards, kept }: Pick<Plan, "hazards" | "kept">,
  { project, services }: Pick<Bundle, "project" | "services">,
  steps: readonly CheckedStep[],
  restoresData = false,
): ServiceOutcome[] {
  const hasData = (one: LiveObject) => hasWritableVolume(one, objects, project);
  const namesOf = ({ name }: LiveObject) => services.flatMap((one) => (one.workload === name ? one.name : []));
  const mayLoseData = (one: LiveObject) =>
    hazards.some(({ kind, id }) => kind === "data" && [one.name, ...namesOf(one)].includes(id.split(/[:/]/)[1] ?? ""));
  const hasChangedParts = ({ object: workload }: LiveObject) => {
    const backends = objects.filter((one) => isKind(one, "Service") && selects(one.object, workload));
    return steps.some(
      ({ target: { object }, change }) =>
        change.action !== "unchanged" &&
        (belongsToAny(object, [workload]) || backends.some(({ name }) => backendNames(object).includes(name))),
    );
  };
  const workloadSteps = steps.filter(({ target }) => isTopLevelWorkload(target));
  const applied = workloadSteps.filter(({ change }) => change.action !== "delete");
  // A Compose service stays the same service if its workload gets another kind.
  const isSame = (a: LiveObject, b: LiveObject) =>
    project === undefined ? targetKey(a) === targetKey(b) : a.name === b.name;

  type Description = [action: Change["action"], text: string, keepsRunning?: true | undefined];
  const describe = ({ target, change, after = target.object, replacesPods }: CheckedStep): Description => {
    const live = objects.find((one) => isTopLevelWorkload(one) && isSame(one, target));
    const isJob = isKind(target, "Job");
    // A rollback deletes a failed release command, which is not new when it returns.
    if (live === undefined && isJob && change.action !== "create") return ["change", "runs again"];
    if (live === undefined) return ["create", isJob ? "new; runs once" : "new"];
    const data = mayLoseData(target)
      ? "; may not keep its data"
      : hasData(live) && !restoresData
        ? "; keeps its data"
        : "";
    const isReplaced = change.action === "create" || change.action === "replace";
    // A deploy resumes a stopped Compose service with a patch that the dry run does not include.
    const willBeStopped = isStopped(project === undefined ? after : target.object);
    if (willBeStopped !== isStopped(live.object)) return ["change", `${willBeStopped ? "stops" : "starts"}${data}`];
    if (willBeStopped) return [change.action, "stays stopped"];
    if (change.rerun !== undefined || (isJob && (isReplaced || replacesPods))) return ["change", `runs again${data}`];
    if (!isReplaced && !(replacesPods && rollsOut(after)))
      return change.action === "change" || hasChangedParts(target)
        ? ["change", isKind(target, "Job", "CronJob") ? "changes" : "changes without a restart", true]
        : ["unchanged", "unchanged", true];
    if (isReplaced || !overlaps(live.object, after)) return ["change", `restarts${data}`];
    // Without a probe, the old version stops whether or not the new one listens.
    const isProbed = containersOf(after).some(({ readinessProbe, startupProbe }) => readinessProbe ?? startupProbe);
    return ["change", `${isProbed ? "updates without downtime" : "starts its new version, then stops the old"}${data}`];
  };

  const written = steps.flatMap(({ target, change }) => (change.action === "delete" ? [] : target));
  const describeWithDomains = (step: CheckedStep): Description => {
    const [action, text, keepsRunning] = describe(step);
    const served = domainsRoutedTo(step.target, objects, objects);
    const added = domainsRoutedTo(step.target, written, [...written, ...objects]).filter(
      (one) => !served.includes(one),
    );
    if (added.length === 0) return [action, text, keepsRunning];
    const clause = `gets the domain${added.length > 1 ? "s" : ""} ${added.join(", ")}`;
    return action === "unchanged" ? ["change", clause] : [action, `${text}; ${clause}`, keepsRunning];
  };

  const outcome = (one: LiveObject, ...[action, text, keepsRunning]: Description): ServiceOutcome => ({
    name: namesOf(one).join(", ") || one.name,
    action,
    text,
    ...(keepsRunning && { keepsRunning }),
  });
  const removed = workloadSteps.filter(({ target }) => !applied.some((other) => isSame(other.target, target)));
  const orphans = objects.filter(
    (one) => isTopLevelWorkload(one) && kept.some(({ object }) => keyOf(object) === targetKey(one)),
  );
  return [
    ...applied.map((step) => outcome(step.target, ...describeWithDomains(step))),
    ...removed.map(({ target }) => outcome(target, "delete", hasData(target) ? "removed; its data stays" : "removed")),
    ...orphans.map((one) => outcome(one, "orphan", `not in the files; ${isActive(one) ? "keeps running" : "is kept"}`)),
  ];
}

/** Returns the hostnames that the Ingresses among `routes` send to the workload, through the Services among `all`. */
function domainsRoutedTo(workload: LiveObject, routes: readonly LiveObject[], all: readonly LiveObject[]): string[] {
  const backends = all.filter((one) => isKind(one, "Service") && selects(one.object, workload.object));
  const hosts = routes
    .filter((one) => isKind(one, "Ingress") && one.namespace === workload.namespace && !isClosedByLabels(one.object))
    .flatMap(({ object }) => ingressRulesOf(object).map((rule) => ({ ...object, spec: { rules: [rule] } })))
    .flatMap((one) => (backends.some(({ name }) => backendNames(one).includes(name)) ? domainsOf(one) : []));
  return [...new Set(hosts)];
}

/** Whether a changed template replaces the pods that run now. */
const rollsOut = (workload: AnyObject) =>
  workload.kind !== "CronJob" &&
  fieldOf(workload, "spec", "paused") !== true &&
  fieldOf(workload, "spec", "updateStrategy", "type") !== "OnDelete";

/** Whether a pod that is ready now runs until a new one is. */
function overlaps(live: AnyObject, after: AnyObject): boolean {
  const strategy = fieldOf(after, "spec", "strategy");
  return (
    Number(fieldOf(live, "status", "readyReplicas")) > 0 &&
    fieldOf(strategy, "type") === "RollingUpdate" &&
    ["0", "0%", "25%"].includes(String(fieldOf(strategy, "rollingUpdate", "maxUnavailable"))) &&
    !["0", "0%"].includes(String(fieldOf(strategy, "rollingUpdate", "maxSurge")))
  );
}
