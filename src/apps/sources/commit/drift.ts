/** Finds drift: the differences between the cluster and the Git commit that was last applied. Does no I/O. */

import type { AnyObject } from "../../../client/rest/object.ts";
import { wherryCommand } from "../../../health/diagnosis/command_text.ts";
import { fieldOf, isRecord } from "../../../lib/record.ts";
import { hasArchiveArgs, hasContinuousBackupMark } from "../../../wherry_api/deploy/databases.ts";
import type { Change } from "../../check/preview.ts";
import type { Bundle } from "../../model/bundle.ts";
import { keyOf, type Manifest, pickObjectRefFields, podSpecOf, refOf } from "../../model/objects/manifest.ts";
import { fieldThatStopsWorkload } from "../../model/objects/stopped.ts";
import { containersOf } from "../../model/objects/workloads.ts";
import type { LiveWorkload } from "../../model/readiness/workloads.ts";
import { withArchiving } from "../../plan/databases/continuous_backup.ts";
import type { Drift, SourceStatus } from "../definition/source.ts";

type Override = NonNullable<Drift["override"]> & { readonly field: string };

export function driftOf(
  sourceName: string,
  { manifests }: Bundle,
  changes: readonly Change[],
  workloads: readonly LiveWorkload[],
): Pick<SourceStatus, "drift" | "removed"> {
  const byKey = new Map(manifests.map((manifest) => [keyOf(refOf(manifest)), manifest]));
  const live = new Map(workloads.map((workload) => [keyOf(workload.ref), workload]));
  const drift = changes.flatMap(({ object, action, fields }): Drift[] => {
    if (action === "orphan" || action === "delete") return [];
    const manifest = byKey.get(keyOf(object));
    const workload = live.get(keyOf(object));
    if (action === "create") {
      const expires = fieldOf(manifest?.object, "spec", "ttlSecondsAfterFinished") !== undefined;
      if (object.kind === "Job" && expires) return [];
      const isLongLivedWorkload = /^(Deployment|StatefulSet|DaemonSet|CronJob)$/.test(object.kind);
      const override = isLongLivedWorkload
        ? { message: "it does not exist", command: wherryCommand(["source", "sync", sourceName]) }
        : undefined;
      return [{ object: pickObjectRefFields(object), isMissing: true, fields: [], override }];
    }
    const paths = fields.slice(0, 10).map(({ path }) => path.slice(0, 200));
    const detectedOverride = manifest && workload && overrideOf(sourceName, manifest, manifests, workload);
    const override = detectedOverride && { message: detectedOverride.message, command: detectedOverride.command };
    if (paths.length === 0 && detectedOverride !== undefined) paths.push(detectedOverride.field);
    // A planned change without differing fields is not drift. For example, a failed Job is planned for replacement
    // although it matches Git.
    return paths.length === 0
      ? []
      : [{ object: pickObjectRefFields(object), isMissing: false, fields: paths, override }];
  });
  const removedFromGit = changes.filter(
    ({ object, action }) => (action === "orphan" || action === "delete") && !byKey.has(keyOf(object)),
  );
  return { drift: drift.slice(0, 100), removed: removedFromGit.map(({ object }) => pickObjectRefFields(object)) };
}

/**
 * Finds a change in the cluster that overrides what Git specifies, such as a paused rollout. A dry-run apply can miss
 * such a change, because it compares only the fields that Git sets.
 */
function overrideOf(
  sourceName: string,
  manifest: Manifest,
  manifests: readonly Manifest[],
  { object, rollout }: LiveWorkload,
): Override | undefined {
  const target = `${manifest.kind.singular}/${manifest.name}`;
  const commandFor = (...args: readonly string[]) => wherryCommand(args, manifest.namespace);
  const syncCommand = wherryCommand(["source", "sync", sourceName]);
  const specFieldInGit = (...path: readonly string[]) => fieldOf(manifest.object, "spec", ...path);
  const specFieldInCluster = (...path: readonly string[]) => fieldOf(object, "spec", ...path);
  const removeFieldCommand = (path: string) =>
    commandFor("patch", target, "--type=json", "-p", JSON.stringify([{ op: "remove", path }]));

  const stopField =
    fieldThatStopsWorkload(object) === fieldThatStopsWorkload(manifest.object)
      ? undefined
      : fieldThatStopsWorkload(object);
  if (stopField === "replicas") {
    const startCommand =
      specFieldInGit("replicas") === undefined ? commandFor("scale", target, "--replicas=1") : syncCommand;
    return { field: "spec.replicas", message: "it is stopped", command: startCommand };
  }
  if (stopField === "suspend")
    return { field: "spec.suspend", message: "it is suspended", command: removeFieldCommand("/spec/suspend") };
  if (stopField === "nodeSelector")
    return { field: "spec.template.spec.nodeSelector", message: "it is stopped", command: syncCommand };
  // "held" means that the rollout is waiting on purpose: it is paused, or its update strategy requires a manual step.
  if (rollout?.state === "held")
    return specFieldInCluster("paused") === true
      ? { field: "spec.paused", message: rollout.reason, command: commandFor("rollout", "resume", target) }
      : { field: "spec.updateStrategy", message: rollout.reason, command: commandFor("describe", target) };

  // The planner adds these arguments, so the dry run compares them.
  const archived = hasContinuousBackupMark(object) && containersOf(object).find(hasArchiveArgs)?.name;
  const planned = archived ? withArchiving(manifest, archived, true) : manifest;
  const prefix = { Pod: "/spec", CronJob: "/spec/jobTemplate/spec/template/spec" }[manifest.kind.kind];
  for (const list of ["containers", "initContainers"] as const)
    for (const [index, container] of (workloadPodSpec(object)?.[list] ?? []).entries()) {
      const inGit = workloadPodSpec(planned.object)?.[list]?.find(({ name }) => name === container.name);
      if (inGit === undefined) continue;
      const path = `${prefix ?? "/spec/template/spec"}/${list}/${index}`;
      const field = (name: string) => `${list}[${container.name}].${name}`;
      const envFromNames = envFromVariableNames(inGit, manifest, manifests);
      const overridingVariable = container.env?.find(
        ({ name }) => envFromNames.has(name) && !inGit.env?.some((e) => e.name === name),
      );
      if (overridingVariable !== undefined) {
        const unsetCommand = commandFor("set", "env", target, "-c", container.name, `${overridingVariable.name}-`);
        const message = `its variable ${overridingVariable.name} was set in the cluster, and overrides the value in Git`;
        return { field: field(`env[${overridingVariable.name}]`), message, command: unsetCommand };
      }
      // Do not compare `command` and `args` for a bare Pod. They are immutable in a Pod, so any difference comes from
      // admission and not from a manual edit.
      const keys = manifest.kind.kind === "Pod" ? [] : (["command", "args"] as const);
      const overridingField = keys.find((key) => container[key]?.length && inGit[key] === undefined);
      if (overridingField !== undefined) {
        const message = `the field ${overridingField} of its container ${container.name} was set in the cluster`;
        return { field: field(overridingField), message, command: removeFieldCommand(`${path}/${overridingField}`) };
      }
    }
  return undefined;
}

function workloadPodSpec(object: AnyObject) {
  const job = fieldOf(object, "spec", "jobTemplate");
  return podSpecOf(isRecord(job) ? job : object);
}

type Container = NonNullable<ReturnType<typeof podSpecOf>>["containers"][number];

/**
 * Returns the names of the variables that the container gets through `envFrom`. Only the Secrets and ConfigMaps in
 * `manifests` are considered.
 */
function envFromVariableNames(
  { envFrom }: Container,
  { namespace }: Manifest,
  manifests: readonly Manifest[],
): Set<string> {
  const names = (envFrom ?? []).flatMap(({ secretRef, configMapRef, prefix = "" }) => {
    const [kind, name] = secretRef ? ["Secret", secretRef.name] : ["ConfigMap", configMapRef?.name];
    const envSource = manifests.find(
      (one) => one.kind.kind === kind && one.namespace === namespace && one.name === name,
    );
    const dataMaps = [envSource?.object.data, envSource?.object.stringData].filter(isRecord);
    return dataMaps.flatMap(Object.keys).map((key) => prefix + key);
  });
  return new Set(names);
}
