/** Finds the objects that `apply --prune` deletes, by the rules of kubectl's allowlist-based pruning. */
import { Option } from "@commander-js/extra-typings";
import { lastAppliedAnnotation } from "../../apps/model/patch/last_applied.ts";
import { recordLabel } from "../../apps/model/record/keys.ts";
import { appliersOf, isGitManager } from "../../apps/model/record/managers.ts";
import { appliedByAnnotation } from "../../apps/model/record/membership.ts";
import { type AnyObject, kindSlashName, readAnyList } from "../../client/rest/object.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import type { AnyKind } from "../../kinds/kind.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import type { Cli } from "../cli.ts";
import { discoverCustomKinds } from "../client/custom_kinds.ts";
import { UsageError } from "../errors.ts";
import { collect } from "../flags.ts";
import type { SelectedObject } from "./selection.ts";

/** The kinds to prune by default. Matches kubectl's list and order. */
const defaultAllowlist = [
  "core/v1/ConfigMap",
  "core/v1/Endpoints",
  "core/v1/PersistentVolumeClaim",
  "core/v1/Pod",
  "core/v1/ReplicationController",
  "core/v1/Secret",
  "core/v1/Service",
  "batch/v1/Job",
  "batch/v1/CronJob",
  "networking.k8s.io/v1/Ingress",
  "apps/v1/DaemonSet",
  "apps/v1/Deployment",
  "apps/v1/ReplicaSet",
  "apps/v1/StatefulSet",
  "core/v1/Namespace",
  "core/v1/PersistentVolume",
];

export const pruneAllowlistOption = new Option(
  "--prune-allowlist <group/version/kind>",
  "With --prune, a kind to prune, such as core/v1/ConfigMap; repeatable (default: the workload kinds, Pod, Service, Endpoints, Ingress, ConfigMap, Secret, PersistentVolumeClaim, PersistentVolume and Namespace)",
).argParser(collect);

export interface LiveObject extends SelectedObject {
  readonly object: AnyObject;
}

/** Resolves the values of --prune-allowlist. */
export async function kindsToPrune(cli: Cli, allowlist: readonly string[] = defaultAllowlist): Promise<AnyKind[]> {
  const kinds = new Set<AnyKind>();
  for (const entry of allowlist) {
    const [group, version, name, ...surplus] = entry.split("/");
    if (!version || !name || surplus.length > 0)
      throw new UsageError(`invalid --prune-allowlist "${entry}": write GROUP/VERSION/KIND, such as core/v1/ConfigMap`);
    const apiVersion = group === "core" || group === "" ? version : `${group}/${version}`;
    if (cli.kinds.byKind(apiVersion, name) === undefined) await discoverCustomKinds(cli);
    const kind = cli.kinds.byKind(apiVersion, name);
    if (kind === undefined)
      throw new UsageError(
        `invalid --prune-allowlist "${entry}": no matches for kind "${name}" in version "${apiVersion}". See wherry api-resources`,
      );
    kinds.add(kind);
  }
  return [...kinds];
}

/**
 * Yields the objects to prune. An object is pruned if an earlier apply wrote it, it matches `selector`, and it is not
 * in `applied`. The search covers the -n namespace, the namespaces of `applied`, and then the cluster-scoped kinds. The
 * following are skipped with a warning:
 * - Objects of a Compose project, a Git source or a web console deployment.
 * - Namespaces that are still in use.
 */
export async function* objectsToPrune(
  cli: Cli,
  kinds: readonly AnyKind[],
  selector: string | undefined,
  applied: readonly LiveObject[],
): AsyncGenerator<LiveObject> {
  const { api } = await cli.session();
  // Compare by UID, because the same object can be served in several API versions.
  const appliedUids = new Set(applied.map(({ object }) => object.metadata?.uid));
  const namespaces = new Set([cli.flags.namespace, ...applied.map((live) => live.namespace)].filter(Boolean));
  for (const namespace of [...namespaces, undefined])
    for (const kind of kinds.filter(({ namespaced }) => namespaced === (namespace !== undefined)))
      for (const object of (await readAnyList(api, kind, namespace, { labelSelector: selector })).items) {
        const { name = "", uid, annotations } = object.metadata ?? {};
        if (annotations?.[lastAppliedAnnotation] === undefined || appliedUids.has(uid)) continue;
        const manager = describeManager(object);
        let reason = manager && `it belongs to ${manager}`;
        if (kind === namespaceKind) reason ??= await reasonToKeepNamespace(cli, name, applied);
        if (reason === undefined) yield { kind, namespace, name, object };
        else {
          const where = namespace === undefined ? "" : ` in the namespace ${namespace}`;
          await cli.warn(
            `Warning: ${kindSlashName(kind, name)}${where} is not pruned, because ${reason}. To delete it, use wherry delete`,
          );
        }
      }
}

/**
 * Describes the Compose project, Git source or web console deployment that manages the object, if any. Their objects
 * also have the last-applied annotation, but `apply --prune` must not delete them.
 */
function describeManager(object: AnyObject): string | undefined {
  const { labels, annotations } = object.metadata ?? {};
  if (labels?.[composeProjectLabel] !== undefined) return `the Compose project ${labels[composeProjectLabel]}`;
  if (appliersOf(object).some(isGitManager)) return "a Git source";
  const appliedBy = annotations?.[appliedByAnnotation];
  if (appliedBy) return `the Git source or console deployment ${appliedBy}`;
  return labels?.[recordLabel] === undefined ? undefined : "a Compose project, Git source or console deployment";
}

/**
 * Returns the reason why a namespace must not be pruned, or undefined if it may be. Deleting a namespace also deletes
 * every object in it.
 */
async function reasonToKeepNamespace(
  cli: Cli,
  namespace: string,
  applied: readonly LiveObject[],
): Promise<string | undefined> {
  if (applied.some((live) => live.namespace === namespace)) return "it contains objects from these files";
  const { api } = await cli.session();
  for (const kind of (await kindsToPrune(cli)).filter(({ namespaced }) => namespaced)) {
    const manager = (await readAnyList(api, kind, namespace, {})).items.map(describeManager).find(Boolean);
    if (manager !== undefined) return `it contains objects of ${manager}`;
  }
  return undefined;
}
