/** How a Compose service is stopped and resumed. Applying its manifest does not undo all of it. */
import type { AnyObject } from "../../client/rest/object.ts";
import { stoppedKey } from "../../kinds/meta/compose_label.ts";
import { fieldOf } from "../../lib/record.ts";
import type { FieldChange } from "../field_diff.ts";
import { lastApplied } from "../patch/last_applied.ts";

export interface Resumption {
  /** A strategic merge patch. */
  readonly patch: unknown;
  readonly field: FieldChange;
}

/** Undefined unless the live workload was stopped. */
export function resumptionOf(live: AnyObject): Resumption | undefined {
  if (live.kind === "Job" && fieldOf(live, "spec", "suspend") === true)
    return { patch: { spec: { suspend: false } }, field: { path: "spec.suspend", before: "true", after: "false" } };
  if (fieldOf(live, "spec", "template", "spec", "nodeSelector", stoppedKey) !== undefined)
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
export function stopPatch(live: AnyObject): unknown {
  if (live.kind === "Deployment") {
    const replicas = fieldOf(live, "spec", "replicas");
    const metadata = { annotations: { [stoppedKey]: String(replicas) } };
    return replicas === 0 ? undefined : { metadata, spec: { replicas: 0 } };
  }
  const isEnd = (one: unknown) => /^(Complete|Failed) True$/.test(`${fieldOf(one, "type")} ${fieldOf(one, "status")}`);
  if (resumptionOf(live) !== undefined || [fieldOf(live, "status", "conditions")].flat().some(isEnd)) return undefined;
  if (live.kind === "Job") return { spec: { suspend: true } };
  return { spec: { template: { spec: { nodeSelector: { [stoppedKey]: "true" } } } } };
}

/** Undoes `stopPatch` without the manifest. Undefined if the workload is not stopped. */
export function startPatch(live: AnyObject): unknown {
  if (live.kind !== "Deployment") return resumptionOf(live)?.patch;
  const replicas = Number(
    live.metadata?.annotations?.[stoppedKey] ?? fieldOf(lastApplied(live), "spec", "replicas") ?? 1,
  );
  if (fieldOf(live, "spec", "replicas") !== 0 || !(replicas > 0)) return undefined;
  return { metadata: { annotations: { [stoppedKey]: null } }, spec: { replicas } };
}
