/** Whether a workload is stopped, and how it is stopped and resumed. Applying its manifest does not undo all of it. */
import type { AnyObject } from "../../../client/rest/object.ts";
import { fieldOf } from "../../../lib/record.ts";
import { stoppedKey } from "../../wherry_api/deploy/compose_label.ts";
import type { FieldChange } from "../field_diff.ts";
import { lastApplied } from "../patch/last_applied.ts";

/** On a stopped workload: the images that its containers ran (pinned_images.ts). */
export const lastImagesAnnotation = "compose.wherry.io/last-images";

/** The field that keeps the workload from having pods, if there is one. It works on manifests and on live objects. */
export function stoppedBy(workload: AnyObject): "replicas" | "parallelism" | "suspend" | "nodeSelector" | undefined {
  const spec = (...path: readonly string[]) => fieldOf(workload, "spec", ...path);
  if (spec("replicas") === 0) return "replicas";
  if (spec("suspend") === true) return "suspend";
  if (spec("parallelism") === 0) return "parallelism";
  return spec("template", "spec", "nodeSelector", stoppedKey) === undefined ? undefined : "nodeSelector";
}

export const isStopped = (workload: AnyObject): boolean => stoppedBy(workload) !== undefined;

/** Whether a Job or a pod has completed or failed. */
export function isFinished(object: AnyObject): boolean {
  const isEnd = (one: unknown) => /^(Complete|Failed) True$/.test(`${fieldOf(one, "type")} ${fieldOf(one, "status")}`);
  const phase = String(fieldOf(object, "status", "phase"));
  return /^(Succeeded|Failed)$/.test(phase) || [fieldOf(object, "status", "conditions")].flat().some(isEnd);
}

export interface Resumption {
  /** A strategic merge patch. */
  readonly patch: unknown;
  readonly field: FieldChange;
}

/** Undefined unless the live workload was stopped. */
export function resumptionOf(live: AnyObject): Resumption | undefined {
  if (live.kind === "Job" && stoppedBy(live) === "suspend")
    return { patch: { spec: { suspend: false } }, field: { path: "spec.suspend", before: "true", after: "false" } };
  if (stoppedBy(live) === "nodeSelector")
    return {
      patch: { spec: { template: { spec: { nodeSelector: { [stoppedKey]: null } } } } },
      field: { path: `spec.template.spec.nodeSelector.${stoppedKey}`, before: "true" },
    };
  const replicas = live.metadata?.annotations?.[stoppedKey];
  if (replicas === undefined) return undefined;
  return {
    patch: { metadata: { annotations: { [stoppedKey]: null } } },
    field: { path: `metadata.annotations.${stoppedKey}`, before: replicas },
  };
}

/** Undefined if the workload is stopped already, or is a Job that has finished. */
export function stopPatch(live: AnyObject): AnyObject | undefined {
  if (isStopped(live) || isFinished(live)) return undefined;
  if (live.kind === "Deployment") {
    const annotations = { [stoppedKey]: String(fieldOf(live, "spec", "replicas")) };
    return { metadata: { annotations }, spec: { replicas: 0 } };
  }
  if (live.kind === "Job") return { spec: { suspend: true } };
  return { spec: { template: { spec: { nodeSelector: { [stoppedKey]: "true" } } } } };
}

/** Undoes `stopPatch` without the manifest. Undefined if the workload is not stopped. */
export function startPatch(live: AnyObject): unknown {
  if (live.kind !== "Deployment") return resumptionOf(live)?.patch;
  const replicas = Number(
    live.metadata?.annotations?.[stoppedKey] ?? fieldOf(lastApplied(live), "spec", "replicas") ?? 1,
  );
  if (!isStopped(live) || !(replicas > 0)) return undefined;
  return { metadata: { annotations: { [stoppedKey]: null } }, spec: { replicas } };
}
