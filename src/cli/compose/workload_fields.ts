/**
 * Reads the fields of a project's workloads, whether they were just converted from a Compose file or read from the
 * cluster.
 */

import type { AnyObject } from "../../client/rest/object.ts";
import { fieldOf, isRecord } from "../../lib/record.ts";
import { composeSettingsOf } from "../../wherry_api/deploy/compose_settings.ts";
import { podSpecOf } from "../objects/pod_owner.ts";

/**
 * Returns the Compose services that run in the workload's pods, by their Kubernetes names. Excludes containers that a
 * user added to the pod template.
 */
export function serviceNamesIn(workload: AnyObject): string[] {
  const template = fieldOf(workload, "spec", "template");
  const names = Object.keys((isRecord(template) ? composeSettingsOf(template) : undefined)?.containers ?? {});
  return names.length > 0 ? names : [workload.metadata?.name ?? ""];
}

export function containersIn(workload: AnyObject) {
  const { initContainers = [], containers = [] } = podSpecOf(workload) ?? {};
  return [...initContainers, ...containers];
}
