/** The items for the directories and files of a node that workloads write to. */
import type { Namespace } from "../kinds/core/namespace.ts";
import type { Observed } from "../kinds/kind.ts";
import { isSystemPath } from "../kinds/storage/host_paths.ts";
import { type Coverage, excludeAnnotation, listOf, type UngroupedItem, whyInvalidExcludes } from "./item.ts";
import { pinnedNodeOf, type Workload } from "./workloads.ts";

/** On a pod: the host paths to save. Each entry is a path in the container, a path on the node or a volume's name. */
export const includeMountsAnnotation = "wherry.io/backup-mounts";
/** On a pod: the host paths and bind mounts to leave out, named in the same way. */
export const skipMountsAnnotation = "wherry.io/backup-skip-mounts";

const normalized = (path: string): string =>
  `/${path
    .split("/")
    .filter((part) => part !== "" && part !== ".")
    .join("/")}`;

interface Mount {
  readonly workload: Workload;
  readonly path: string;
  readonly type: string;
  /** What an annotation may call it. */
  readonly names: readonly string[];
}

/** Pod Security judges pods, not templates, so any user could otherwise have root read and write any directory. */
function mayMountHostPaths({ pod, namespace }: Workload, namespaces: readonly Observed<Namespace>[]): boolean {
  if (pod !== undefined) return true;
  const found = namespaces.find(({ metadata }) => metadata.name === namespace);
  return (
    found !== undefined &&
    (found.metadata.labels?.["pod-security.kubernetes.io/enforce"] ?? "privileged") === "privileged"
  );
}

function writableMounts(workload: Workload): Mount[] {
  const { volumes = [], containers, initContainers = [] } = workload.spec;
  const mounts = [...containers, ...initContainers].flatMap(({ volumeMounts = [] }) => volumeMounts);
  return volumes.flatMap(({ name, hostPath }) => {
    const targets = mounts.filter((mount) => mount.name === name && mount.readOnly !== true);
    if (hostPath?.path === undefined || targets.length === 0) return [];
    const path = normalized(hostPath.path);
    const names = [name, path, ...targets.map(({ mountPath }) => normalized(mountPath))];
    return [{ workload, path, type: hostPath.type ?? "", names }];
  });
}

function idOf({ workload: { namespace, service, spec, node }, path }: Mount): string {
  if (service === undefined) return `host-path/${namespace}${path}${node === undefined ? "" : `@${node}`}`;
  // A service that is tied to one node keeps its identity if it is restored on a node with another name.
  const suffix = pinnedNodeOf(spec) !== undefined || node === undefined ? "" : `@${node}`;
  return `bind-mount/${namespace}/${service.project}${path}${suffix}`;
}

export function hostPathItems(
  workloads: readonly Workload[],
  namespaces: readonly Observed<Namespace>[],
): UngroupedItem[] {
  const mounts = workloads.flatMap(writableMounts).filter(({ workload }) => mayMountHostPaths(workload, namespaces));
  return [...Map.groupBy(mounts, idOf)].flatMap(([id, same]) => {
    const [first] = same;
    if (first === undefined) return [];
    const { namespace, service } = first.workload;
    const users = [...new Set(same.map(({ workload }) => workload))];
    const node = users.find((workload) => workload.node !== undefined)?.node;
    const excludes = [...new Set(users.flatMap(({ annotations }) => listOf(annotations[excludeAnnotation])))];
    const kind = service === undefined ? "host-path" : "bind-mount";
    const title = `${kind.replace("-", " ")} ${first.path} of ${namespace}`;
    const coverage = coverageOf(first, same, excludes, node);
    return [{ id, kind, title, namespace, node, coverage, excludes, workloads: users, path: first.path }];
  });
}

function coverageOf(
  first: Mount,
  same: readonly Mount[],
  excludes: readonly string[],
  node: string | undefined,
): Coverage {
  const isNamedIn = (annotation: string) =>
    same.some(({ workload, names }) =>
      listOf(workload.annotations[annotation]).some((entry) =>
        names.includes(entry.startsWith("/") ? normalized(entry) : entry),
      ),
    );
  if (isSystemPath(first.path)) return { action: "system", reason: "it is part of the host's system" };
  if (same.some(({ type }) => /Socket|Device/.test(type)) || first.path.endsWith(".sock"))
    return { action: "system", reason: "it is a socket or a device" };
  if (isNamedIn(skipMountsAnnotation))
    return { action: "excluded", reason: `the annotation ${skipMountsAnnotation} names it` };
  if (first.workload.service === undefined && !isNamedIn(includeMountsAnnotation))
    return {
      action: "on-request",
      reason: `host paths are saved only if the pod's annotation ${includeMountsAnnotation} names them`,
    };
  const unknownNode = "its node is unknown, because no pod uses it and no node selector names one node";
  const reason = whyInvalidExcludes(excludes) ?? (node === undefined ? unknownNode : undefined);
  return reason === undefined ? { action: "save" } : { action: "invalid", reason };
}
