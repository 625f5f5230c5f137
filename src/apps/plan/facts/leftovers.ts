/**
 * Classifies a deployment's leftovers, and decides which of them may be deleted. A leftover is an object that still
 * exists in the cluster but is no longer in the files being deployed. Here, a "deployment" is a Compose project or a
 * named set of manifests. Its "record" lists the objects that earlier deploys applied.
 */

import { composeEnvironmentLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { routesOf } from "../../model/objects/exposure.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { keyOf } from "../../model/objects/manifest.ts";
import { belongsToAny, scheduledFor, selects } from "../../model/objects/usage.ts";
import { isKind, isServiceOf, projectOf, targetKey } from "../../model/objects/workloads.ts";
import { appliersOf, isGitManager, isRollbackManager } from "../../model/record/managers.ts";
import { imageVolumeClaims, recordedServicesOf } from "../../model/record/services.ts";
import { type Comparison, isDeclaredInComposeFiles } from "./comparison.ts";

export interface Leftovers {
  /** Workloads whose Compose service now runs elsewhere: in a workload with a different kind or name. */
  readonly superseded: readonly LiveObject[];
  /** The Services and Ingresses that a redeployed Compose service no longer needs. */
  readonly obsoleteServicesAndIngresses: readonly LiveObject[];
  /** The NetworkPolicies that a redeployed Compose service no longer needs. */
  readonly obsoletePolicies: readonly LiveObject[];
  /** The objects of the scheduled commands that a redeployed Compose service no longer has. */
  readonly obsoleteSchedules: readonly LiveObject[];
  /** Old Secrets with services' variables or domains' passwords, and ConfigMaps whose files have moved to Secrets. */
  readonly oldEnvSecrets: readonly LiveObject[];
  /** All other objects that were removed from the files. */
  readonly orphans: readonly LiveObject[];
}

export function leftoversOf(comparison: Comparison): Leftovers {
  const { observed, bundle, changes, allChanges, manifestsToApply } = comparison;
  const { project, namespace } = bundle;
  const manifestKeys = new Set(bundle.manifests.map(targetKey));
  const recorded = new Set(observed.record?.objects.map(keyOf));
  const notInFiles = observed.objects.filter(
    (one) => !manifestKeys.has(targetKey(one)) && comparison.options.scope?.(one) !== false,
  );
  if (project === undefined) {
    const previous = new Set(comparison.options.previous?.map(keyOf));
    const orphans = notInFiles.filter((one) => recorded.has(targetKey(one)) || previous.has(targetKey(one)));
    const none = { obsoleteServicesAndIngresses: [], obsoletePolicies: [], obsoleteSchedules: [], oldEnvSecrets: [] };
    return { ...none, superseded: [], orphans };
  }
  const projectObjects = notInFiles.filter((one) => projectOf(one) === project && one.namespace === namespace);
  const appliedServiceNames = changes.map(({ next }) => next.name);
  const workloads = projectObjects.filter((one) => isServiceOf(project, one));
  const superseded = workloads.filter(({ name }) => appliedServiceNames.includes(name));
  const appliedOrSuperseded = [...manifestsToApply, ...superseded];
  const isGeneratedFor = (name: string, pattern: RegExp) => appliedServiceNames.includes(pattern.exec(name)?.[1] ?? "");
  const newRoutes = manifestsToApply.flatMap(({ object }) => routesOf(object));
  const obsoleteServicesAndIngresses = projectObjects.filter((one) => {
    if (isKind(one, "Service"))
      return (
        (recorded.has(targetKey(one)) || /-(published|image-port)$/.test(one.name)) &&
        appliedOrSuperseded.some(({ object }) => selects(one.object, object))
      );
    const pattern = /^(.+)-routes(-http|-auto|-internal)?(-[0-9a-f]{8})?$/;
    if (!isKind(one, "Ingress") || !pattern.test(one.name)) return false;
    return isGeneratedFor(one.name, pattern) || routesOf(one.object).some((route) => newRoutes.includes(route));
  });
  const obsoletePolicies = projectObjects.filter(
    (one) => isKind(one, "NetworkPolicy") && isGeneratedFor(one.name, /^(.+)-networks$/),
  );
  const obsoleteSchedules = projectObjects.filter(({ object }) =>
    appliedServiceNames.includes(scheduledFor(object) ?? ""),
  );
  const oldEnvSecrets = projectObjects.filter(
    (one) =>
      one.object.metadata?.labels?.[composeEnvironmentLabel] !== undefined ||
      (isKind(one, "ConfigMap") && recorded.has(targetKey(one))) ||
      (isKind(one, "Secret") && recorded.has(targetKey(one)) && /-routes(-\w+){0,2}-users$/.test(one.name)),
  );
  // A user can enable a profile for one command, so its services stay, as in Compose. A source's profiles are fixed.
  const inactiveProfileWorkloads = workloads.filter(
    (one) =>
      bundle.owner?.type !== "source" &&
      !superseded.includes(one) &&
      recordedServicesOf(one, []).some(({ name }) => isDeclaredInComposeFiles(bundle, name)),
  );
  const unusedImageVolumeClaims = imageVolumeClaims(projectObjects, namespace, project)
    .filter(({ service, workload, path, claim }) => {
      const next = allChanges.find((one) => one.next.name === service)?.next;
      const backing = next?.mounts.find((mount) => mount.path === path)?.backing ?? { type: "imageVolume" };
      const isUsed = backing.type === "imageVolume" || (backing.type === "claim" && backing.name === claim);
      return next === undefined ? !isDeclaredInComposeFiles(bundle, service) : next.workload !== workload || !isUsed;
    })
    .map(({ claim }) => claim);
  const classified = new Set(
    [superseded, obsoleteServicesAndIngresses, obsoletePolicies, obsoleteSchedules, oldEnvSecrets].flat(),
  );
  const possibleDependents = [...inactiveProfileWorkloads, ...bundle.manifests].map(({ object }) => object);
  const orphans = projectObjects.filter((one) => {
    if (isKind(one, "PersistentVolumeClaim") && unusedImageVolumeClaims.includes(one.name)) return true;
    const isStillNeeded = belongsToAny(
      one.object,
      isKind(one, "PersistentVolumeClaim")
        ? possibleDependents
        : possibleDependents.slice(0, inactiveProfileWorkloads.length),
    );
    const isWorkloadStillNamedInFiles = bundle.manifests.some(
      (manifest) => manifest.name === one.name && workloads.includes(one),
    );
    return recorded.has(targetKey(one)) && !classified.has(one) && !isStillNeeded && !isWorkloadStillNamedInFiles;
  });
  return { superseded, obsoleteServicesAndIngresses, obsoletePolicies, obsoleteSchedules, oldEnvSecrets, orphans };
}

/**
 * The kinds that may be pruned, by API group. Namespaces, volumes, CRDs and custom resources are excluded, because
 * deleting them can delete data.
 */
const prunableKinds: Readonly<Record<string, readonly string[]>> = {
  "": ["ConfigMap", "Pod", "Secret", "Service", "ServiceAccount"],
  apps: ["DaemonSet", "Deployment", "StatefulSet"],
  autoscaling: ["HorizontalPodAutoscaler"],
  batch: ["CronJob", "Job"],
  "networking.k8s.io": ["Ingress", "NetworkPolicy"],
  policy: ["PodDisruptionBudget"],
  "rbac.authorization.k8s.io": ["ClusterRole", "ClusterRoleBinding", "Role", "RoleBinding"],
};

/**
 * Returns the reason why the orphan must not be pruned, or undefined if it may be pruned. The reason completes the
 * sentence "it is kept, because ...".
 */
export function whyNotPruned({ observed, bundle, options }: Comparison, orphan: LiveObject): string | undefined {
  const { kind, object } = orphan;
  if (!prunableKinds[kind.group]?.includes(kind.kind)) return "deleting it could delete data";
  const key = targetKey(orphan);
  const uid = object.metadata?.uid;
  const other = observed.otherRecords.find(({ objects }) =>
    objects.some((one) => keyOf(one) === key && one.uid === uid && !one.isOrphan),
  );
  if (other !== undefined) return `the deployment ${other.id.name} also has it`;
  const isGitSource = bundle.owner?.type === "source";
  const appliers = appliersOf(object);
  const foreignManager = appliers
    .filter((manager) => !isRollbackManager(manager))
    .find((manager) =>
      isGitSource ? !isGitManager(manager) : bundle.project === undefined && !/ \((console|deploy)\)$/.test(manager),
    );
  if (foreignManager !== undefined) return `${foreignManager} has applied it since`;
  const entry = (isGitSource ? options.previous : observed.record?.objects)?.find((one) => keyOf(one) === key);
  // A Compose project applies an object only if the object is new or already has the project's label. So every recorded
  // object belongs to the project, and is safe to prune. Plain manifests can also take over objects that someone else
  // created, so for them the check below is needed.
  if (bundle.project !== undefined && entry !== undefined) return undefined;
  const wasCreatedByDeployment =
    entry !== undefined && !entry.isAdopted && entry.uid !== undefined && entry.uid === uid;
  return wasCreatedByDeployment && (isGitSource || appliers.length > 0)
    ? undefined
    : "this deployment did not create it";
}
