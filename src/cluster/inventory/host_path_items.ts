/**
 * Lists the hostPath volumes that workloads write to, as items of the backup inventory. A host path of a Compose
 * service is called a bind mount, and is backed up by default. Other host paths are backed up only on request.
 */
import type { Namespace } from "../../kinds/core/namespace.ts";
import type { Observed } from "../../kinds/kind.ts";
import { exactExcludePattern, isBelow, isSystemPath } from "../../wherry_api/storage/host_paths.ts";
import {
  type BackupCoverage,
  excludeAnnotation,
  parseAnnotationList,
  type UngroupedItem,
  whyInvalidExcludes,
} from "./item.ts";
import { pinnedNodeOf, type Workload } from "./workloads.ts";

/**
 * A pod annotation that lists the host paths to back up. Each entry is a path in the container, a path on the node or a
 * volume's name.
 */
export const includeMountsAnnotation = "wherry.io/backup-mounts";
/**
 * A pod annotation that lists the host paths and bind mounts to exclude from backups. Its entries have the same form as
 * those of `includeMountsAnnotation`.
 */
export const skipMountsAnnotation = "wherry.io/backup-skip-mounts";

const normalizePath = (path: string): string =>
  `/${path
    .split("/")
    .filter((part) => part !== "" && part !== ".")
    .join("/")}`;

interface Mount {
  readonly workload: Workload;
  readonly path: string;
  readonly type: string;
  /** The names by which an annotation can refer to this mount. */
  readonly names: readonly string[];
}

/**
 * Whether Pod Security admission would allow the workload to mount host paths. An existing pod has already passed
 * admission, but a pod template has not. Without this check, a user could write a template that makes backups and
 * restores access any directory as root.
 */
function mayMountHostPaths({ pod, namespace }: Workload, namespaces: readonly Observed<Namespace>[]): boolean {
  if (pod !== undefined) return true;
  const found = namespaces.find(({ metadata }) => metadata.name === namespace);
  return (
    found !== undefined &&
    (found.metadata.labels?.["pod-security.kubernetes.io/enforce"] ?? "privileged") === "privileged"
  );
}

export const writableMounts = (workload: Workload): Mount[] => mountsOf(workload, { onlyWritable: true });
export const hostPathMounts = (workload: Workload): Mount[] => mountsOf(workload, { onlyWritable: false });

function mountsOf(workload: Workload, { onlyWritable }: { readonly onlyWritable: boolean }): Mount[] {
  const { volumes = [], containers, initContainers = [] } = workload.spec;
  const mounts = [...containers, ...initContainers].flatMap(({ volumeMounts = [] }) => volumeMounts);
  return volumes.flatMap(({ name, hostPath }) => {
    const targets = mounts.filter((mount) => mount.name === name && !(onlyWritable && mount.readOnly));
    if (hostPath?.path === undefined || targets.length === 0) return [];
    const path = normalizePath(hostPath.path);
    const names = [name, path, ...targets.map(({ mountPath }) => normalizePath(mountPath))];
    return [{ workload, path, type: hostPath.type ?? "", names }];
  });
}

function idOf({ workload: { namespace, composeService, spec, node }, path }: Mount): string {
  if (composeService === undefined) return `host-path/${namespace}${path}${node === undefined ? "" : `@${node}`}`;
  // If a Compose service is pinned to one node, the item's ID omits the node name, so that the ID stays the same after
  // a restore on a different node.
  const suffix = pinnedNodeOf(spec) !== undefined || node === undefined ? "" : `@${node}`;
  return `bind-mount/${namespace}/${composeService.project}${path}${suffix}`;
}

export function hostPathItems(
  workloads: readonly Workload[],
  namespaces: readonly Observed<Namespace>[],
  listMounts = writableMounts,
): UngroupedItem[] {
  const mounts = workloads.flatMap(listMounts).filter(({ workload }) => mayMountHostPaths(workload, namespaces));
  const items = [...Map.groupBy(mounts, idOf)].flatMap(([id, samePathMounts]): UngroupedItem[] => {
    const [first] = samePathMounts;
    if (first === undefined) return [];
    const { namespace, composeService } = first.workload;
    const mountingWorkloads = [...new Set(samePathMounts.map(({ workload }) => workload))];
    const node = mountingWorkloads.find((workload) => workload.node !== undefined)?.node;
    const excludes = [
      ...new Set(mountingWorkloads.flatMap(({ annotations }) => parseAnnotationList(annotations[excludeAnnotation]))),
    ];
    const kind = composeService === undefined ? "host-path" : "bind-mount";
    const title = `${kind.replace("-", " ")} ${first.path} of ${namespace}`;
    const coverage = coverageOf(first, samePathMounts, excludes, node);
    return [{ id, kind, title, namespace, node, coverage, excludes, workloads: mountingWorkloads, path: first.path }];
  });
  return items.map((item) => ({ ...item, excludes: [...item.excludes, ...nestedExcludePatterns(item, items)] }));
}

/**
 * Leaves a path out of a namespace in which nothing runs on it, if another namespace saves it. The usual case is the
 * stopped copy of a namespace. If nothing runs on the path at all, the oldest namespace keeps it.
 */
export function withoutIdleDuplicates(
  items: readonly UngroupedItem[],
  namespaces: readonly Observed<Namespace>[],
): UngroupedItem[] {
  const createdAt = new Map(namespaces.map(({ metadata }) => [metadata.name, metadata.creationTimestamp]));
  const isIdle = ({ workloads }: UngroupedItem) => workloads.every((workload) => workload.isIdle);
  const rankOf = (item: UngroupedItem) =>
    `${Number(isIdle(item))} ${createdAt.get(item.namespace ?? "")} ${item.namespace}`;
  const saved = items.filter(({ coverage }) => coverage.action === "save");
  const ranked = saved.toSorted((a, b) => (rankOf(a) < rankOf(b) ? -1 : 1));
  return items.map((item) => {
    if (item.coverage.action !== "save" || !isIdle(item)) return item;
    const owner = ranked.find(({ path, node }) => path === item.path && node === item.node)?.namespace;
    const reason = `it is saved with the namespace ${owner}`;
    return owner === item.namespace ? item : { ...item, coverage: { action: "excluded", reason } };
  });
}

/** Whether the data of `inner` is also part of `outer`. */
export function isNestedIn(inner: UngroupedItem, outer: UngroupedItem): boolean {
  if (inner.volume !== undefined || outer.volume !== undefined) return false;
  if (inner.path === undefined || outer.path === undefined) return false;
  return inner.namespace === outer.namespace && inner.node === outer.node && isBelow(inner.path, outer.path);
}

/**
 * Returns an exclude pattern for each mount that is inside `outer` and is excluded from backups, such as a media
 * library. Without the pattern, that mount would still be backed up as part of `outer`.
 */
function nestedExcludePatterns(outer: UngroupedItem, items: readonly UngroupedItem[]): string[] {
  return items
    .filter((inner) => inner.coverage.action === "excluded" && isNestedIn(inner, outer))
    .filter((inner) => outer.workloads.every((workload) => inner.workloads.includes(workload)))
    .map(({ path = "" }) => exactExcludePattern(path.slice((outer.path ?? "").length + 1)));
}

/**
 * Validates the workload's include and skip annotations. Returns an error message for each entry that matches no mount.
 */
export function mountAnnotationProblems(workload: Workload): string[] {
  const { namespace, name, annotations, spec } = workload;
  const pathNames = hostPathMounts(workload).flatMap(({ names }) => names);
  const mounts = [...spec.containers, ...(spec.initContainers ?? [])].flatMap(({ volumeMounts = [] }) => volumeMounts);
  // Returns every name by which an annotation can refer to a host path (if `isHostPath` is true) or to a PVC (if it is
  // false).
  const volumeNamesOf = (isHostPath: boolean) =>
    (spec.volumes ?? [])
      .filter(({ hostPath, persistentVolumeClaim }) => (isHostPath ? hostPath : persistentVolumeClaim) !== undefined)
      .flatMap((volume) => [
        volume.name,
        normalizePath(volume.hostPath?.path ?? ""),
        ...mounts.filter((mount) => mount.name === volume.name).map(({ mountPath }) => normalizePath(mountPath)),
      ]);
  const describeUnmatched = (annotation: string, validNames: readonly string[], advice: string) =>
    parseAnnotationList(annotations[annotation])
      .filter((entry) => !validNames.includes(entry.startsWith("/") ? normalizePath(entry) : entry))
      .map(
        (entry) =>
          `the annotation ${annotation} of ${name} in ${namespace} names "${entry}", which is not one of its bind mounts or host paths: use the mount's path in the container${advice}`,
      );
  // A PVC in the include list is harmless, so it is not reported.
  return [
    ...describeUnmatched(includeMountsAnnotation, [...pathNames, ...volumeNamesOf(false)], ""),
    ...describeUnmatched(
      skipMountsAnnotation,
      volumeNamesOf(true),
      ', or annotate a claim with wherry.io/backup: "false"',
    ),
  ];
}

export const isMountNamedIn = (annotation: string, { workload, names }: Mount): boolean =>
  parseAnnotationList(workload.annotations[annotation]).some((entry) =>
    names.includes(entry.startsWith("/") ? normalizePath(entry) : entry),
  );

export const isRequestedPath = ({ workloads, path }: UngroupedItem): boolean =>
  workloads
    .flatMap(hostPathMounts)
    .some((mount) => mount.path === path && isMountNamedIn(includeMountsAnnotation, mount));

function coverageOf(
  first: Mount,
  samePathMounts: readonly Mount[],
  excludes: readonly string[],
  node: string | undefined,
): BackupCoverage {
  const isNamedIn = (annotation: string) => samePathMounts.some((mount) => isMountNamedIn(annotation, mount));
  if (isSystemPath(first.path)) return { action: "system", reason: "it is part of the host's system" };
  if (samePathMounts.some(({ type }) => /Socket|Device/.test(type)) || first.path.endsWith(".sock"))
    return { action: "system", reason: "it is a socket or a device" };
  if (isNamedIn(skipMountsAnnotation))
    return { action: "excluded", reason: `the annotation ${skipMountsAnnotation} names it` };
  if (first.workload.composeService === undefined && !isNamedIn(includeMountsAnnotation))
    return {
      action: "on-request",
      reason: `host paths are saved only if the pod's annotation ${includeMountsAnnotation} names them`,
    };
  const unknownNodeReason = "its node is unknown, because no pod uses it and no node selector names one node";
  const reason = whyInvalidExcludes(excludes) ?? (node === undefined ? unknownNodeReason : undefined);
  return reason === undefined ? { action: "save" } : { action: "invalid", reason };
}
