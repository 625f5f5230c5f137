/** Which of a project's objects belong to which of its workloads. Works on converted objects and on stored ones. */
import type { AnyObject } from "../../client/rest/object.ts";
import { composeSettingsOf } from "../../kinds/core/pod/compose_settings.ts";
import { composeServiceLabel, imageVolumeOf } from "../../kinds/storage/image_volumes.ts";
import { isRecord } from "../../lib/record.ts";
import { podSpecOf } from "../objects/pod_owner.ts";

export const isWorkloadObject = ({ kind = "" }: Pick<AnyObject, "kind">) =>
  ["Deployment", "DaemonSet", "Job"].includes(kind);

/** The value at a path of keys, or undefined. */
export function fieldOf(value: unknown, ...path: readonly string[]): unknown {
  return path.reduce((parent, key) => (isRecord(parent) ? parent[key] : undefined), value);
}

/** The services that run in the workload's pods, by their object names. Containers that a user added do not count. */
export function serviceNamesIn(workload: AnyObject): string[] {
  const template = fieldOf(workload, "spec", "template");
  const names = Object.keys((isRecord(template) ? composeSettingsOf(template) : undefined)?.containers ?? {});
  return names.length > 0 ? names : [workload.metadata?.name ?? ""];
}

export function containersIn(workload: AnyObject) {
  const { initContainers = [], containers = [] } = podSpecOf(workload) ?? {};
  return [...initContainers, ...containers];
}

/** Every string that is stored under one of `keys`, at any depth. */
function valuesOf(value: unknown, keys: readonly string[]): string[] {
  if (typeof value !== "object" || value === null) return [];
  return Object.entries(value).flatMap(([key, inner]) =>
    typeof inner === "string" && keys.includes(key) ? [inner] : valuesOf(inner, keys),
  );
}

/** Whether `object` is the workload, leads to its pods or is used by them. */
export function belongsTo(object: AnyObject, workload: AnyObject): boolean {
  const [name = "", owner = ""] = [object.metadata?.name, workload.metadata?.name];
  const volumes = podSpecOf(workload)?.volumes;
  const variables = containersIn(workload).flatMap(({ env = [] }) => env.map(({ valueFrom }) => valueFrom));
  switch (object.kind) {
    case "Service":
      return fieldOf(object, "spec", "selector", composeServiceLabel) === owner;
    case "NetworkPolicy":
      return fieldOf(object, "spec", "podSelector", "matchLabels", composeServiceLabel) === owner;
    case "Ingress":
      return valuesOf(object.spec, ["name"]).includes(owner);
    case "PersistentVolumeClaim":
      return imageVolumeOf(object)?.service === owner || valuesOf(volumes, ["claimName"]).includes(name);
    case "Secret":
    case "ConfigMap":
      return valuesOf([volumes?.map(({ name: _, ...source }) => source), variables], ["name", "secretName"]).includes(
        name,
      );
    default:
      return isWorkloadObject(object) && name === owner;
  }
}

export const belongsToAny = (object: AnyObject, workloads: readonly AnyObject[]) =>
  workloads.some((workload) => belongsTo(object, workload));
