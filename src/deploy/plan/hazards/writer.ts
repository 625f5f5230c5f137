/** Data would get a second writer. The services of one file may share a volume, as under Compose. */
import { fieldOf } from "../../../lib/record.ts";
import type { Manifest } from "../../manifest.ts";
import { isSamePort, portsOf } from "../../record/exposure.ts";
import type { RecordedMount } from "../../record/record.ts";
import { dataKey, isOnSameNode, mountsOf, servicesOf } from "../../record/services.ts";
import {
  containersOf,
  findIn,
  isActive,
  isKind,
  isServiceOf,
  isTopWorkload,
  listAt,
  projectOf,
  replicasOf,
  targetKey,
} from "../../record/workloads.ts";
import { type Comparison, hazard } from "../comparison.ts";
import type { Hazard } from "../hazard.ts";
import { describeBacking } from "../keep_data.ts";
import type { Leftovers } from "../leftovers.ts";
import type { LiveObject } from "../plan.ts";
import { selects } from "../usage.ts";

export interface Handover {
  /** The workloads that must be gone, and the Services that must be closed, before the manifests are applied. */
  readonly stopped: readonly LiveObject[];
  readonly hazards: readonly Hazard[];
}

const writtenBy = (workload: LiveObject): RecordedMount[] =>
  containersOf(workload.object)
    .flatMap((container) => mountsOf(workload, container))
    .filter(({ isWritable }) => isWritable);

function writes(workload: LiveObject | undefined, { backing, subPath }: RecordedMount, namespace: string | undefined) {
  return (workload === undefined ? [] : writtenBy(workload)).some(
    (one) =>
      dataKey(one.backing, workload?.namespace) === dataKey(backing, namespace) &&
      isOnSameNode(one.backing, backing) &&
      (!one.subPath || !subPath || one.subPath === subPath),
  );
}

/** `pruned` are the orphans that this deploy deletes. */
export function handover(comparison: Comparison, leftovers: Leftovers, pruned: readonly LiveObject[]): Handover {
  const { observed, bundle, selected, options } = comparison;
  const stopped = new Set<LiveObject>();
  const hazards: Hazard[] = [];
  const running = [...observed.objects, ...(observed.elsewhere ?? [])].filter(
    (one) =>
      isTopWorkload(one) && isActive(one) && !isKind(one, "Pod", "CronJob") && !leftovers.superseded.includes(one),
  );
  const successorOf = (one: LiveObject) => bundle.manifests.find((manifest) => targetKey(manifest) === targetKey(one));
  const pruning = bundle.owner?.type === "source" ? "turn on pruning" : "remove the orphans (--remove-orphans)";
  const orphanRemedy = (one: LiveObject) =>
    `To stop ${one.name} first, ${options.prunes ? "" : `${pruning}, or `}run: wherry delete ${one.kind.singular}/${one.name} -n ${one.namespace} --cascade=foreground`;
  for (const manifest of selected.filter((one) => isTopWorkload(one) && isActive(one) && !isKind(one, "CronJob"))) {
    const live = comparison.liveOf(manifest);
    const gained = writtenBy(manifest).filter(
      (mount) => !(live && (isActive(live) || isKind(live, "Job")) && writes(live, mount, manifest.namespace)),
    );
    for (const other of running.filter((one) => one !== live)) {
      const successor = successorOf(other);
      const isOrphan = leftovers.orphans.includes(other);
      const isOurs = other.namespace === bundle.namespace && isServiceOf(bundle.project, other);
      const isMoved = isOurs && sharesService(manifest, other);
      const mount = gained.find(
        (one) =>
          writes(other, one, manifest.namespace) &&
          !writes(successor, one, manifest.namespace) &&
          !isShareable(comparison, manifest, one),
      );
      if (mount === undefined && !isMoved) continue;
      const data = mount === undefined ? "the same service" : `${describeBacking(mount.backing)} (${mount.path})`;
      const add = (who: string, remedy: string) =>
        hazards.push(
          hazard(
            "writer",
            [manifest.name, other.name],
            `${manifest.name} would start beside ${who}, and both would ${mount ? "write to" : "run"} ${data}`,
            remedy,
          ),
        );
      if (pruned.includes(other) || (isOurs && successor && selected.includes(successor))) stopped.add(other);
      else if (isOrphan) add(`${other.name}, which is no longer in the files`, orphanRemedy(other));
      else if (isOurs && (successor || isMoved)) add(`the old version of ${other.name}`, `Deploy ${other.name} too`);
      else if (!isOurs && !successor && !wasShared(comparison, manifest, other, mount))
        add(
          `the ${other.kind.kind} ${other.name}${projectOf(other) ? ` of the project ${projectOf(other)}` : ""} in the namespace ${other.namespace}`,
          `If both are the same app, deploy it there (-n ${other.namespace}). Otherwise use other data, or mount it read-only`,
        );
    }
  }
  for (const [holder, wanting, port] of heldPorts(comparison, leftovers)) {
    const workload = isKind(holder, "Service")
      ? observed.objects.find((one) => isTopWorkload(one) && selects(holder.object, one.object))
      : holder;
    const successor = successorOf(holder);
    // A Service that gives up a port is applied before the others.
    if (successor !== undefined && selected.includes(successor)) continue;
    const name = (workload ?? holder).name;
    const remedy =
      workload && leftovers.orphans.includes(workload)
        ? orphanRemedy(workload)
        : `Deploy ${name} too, or choose another port`;
    const message = `${wanting.name} needs the port ${port}, which ${name} still has and would lose`;
    const taken = hazard("writer", [wanting.name.replace(/-published$/, ""), name], message, remedy);
    const isFree = pruned.includes(holder) || workload === undefined || (!isActive(workload) && workload !== holder);
    if (!isFree) hazards.push(taken);
    if (isFree || options.allow?.includes(taken.id)) stopped.add(holder);
  }
  return { stopped: [...stopped], hazards: [...hazards, ...scaledVolumes(comparison)] };
}

/** A service that leaves another service's pod runs there until that pod has stopped. */
function sharesService(manifest: Manifest, other: LiveObject): boolean {
  const names = servicesOf(other, []).map(({ name }) => name);
  return servicesOf(manifest, []).some(({ name }) => names.includes(name));
}

/** NFS and ReadWriteMany claims are meant for several writers, unless one is a renamed copy of the other. */
function isShareable({ observed, changes }: Comparison, manifest: Manifest, { backing }: RecordedMount): boolean {
  if (changes.some((change) => change.manifest === manifest && change.isRenamed)) return false;
  if (backing.type !== "claim") return backing.type === "nfs";
  const claim = findIn(observed.objects, "PersistentVolumeClaim", manifest.namespace, backing.name);
  return listAt(claim?.object, "spec", "accessModes").includes("ReadWriteMany");
}

/** Two different apps that shared a directory before `down` may do so again. */
function wasShared({ changes }: Comparison, manifest: Manifest, other: LiveObject, mount: RecordedMount | undefined) {
  const key = mount && dataKey(mount.backing, manifest.namespace);
  return changes.some(
    ({ manifest: own, before }) =>
      own === manifest &&
      before?.mounts.some(({ backing, isWritable }) => isWritable && dataKey(backing, before.namespace) === key) &&
      !containersOf(other.object).some(({ image }) => image === before.image),
  );
}

/** The deployment's other objects that publish a port which an applied object newly needs. */
function heldPorts({ observed, bundle, selected, liveOf }: Comparison, leftovers: Leftovers) {
  const holders = observed.objects.filter(
    (one) =>
      (leftovers.orphans.includes(one) || (bundle.project !== undefined && projectOf(one) === bundle.project)) &&
      (isKind(one, "Service") || (isTopWorkload(one) && isActive(one) && !isKind(one, "Pod"))) &&
      ![...leftovers.closed, ...leftovers.superseded].includes(one),
  );
  return selected.flatMap((wanting) => {
    const present = portsOf(liveOf(wanting)?.object ?? {});
    const isAssigned =
      !isKind(wanting, "Service") || fieldOf(liveOf(wanting)?.object, "status", "loadBalancer", "ingress");
    const wanted = portsOf(wanting.object).filter((port) => !isAssigned || !present.includes(port));
    return holders.flatMap((holder): [LiveObject, Manifest, string][] => {
      const port = wanted.find((one) => portsOf(holder.object).some((held) => isSamePort(held, one)));
      const isListed = bundle.manifests.some(
        (one) =>
          targetKey(one) === targetKey(holder) && port && portsOf(one.object).some((kept) => isSamePort(kept, port)),
      );
      return port === undefined || isListed ? [] : [[holder, wanting, port]];
    });
  });
}

/** In Docker, each replica has its own anonymous volume. */
function scaledVolumes({ changes, liveOf }: Comparison): Hazard[] {
  return changes.flatMap(({ manifest, next }) => {
    const live = liveOf(manifest);
    if (replicasOf(manifest.object) < 2 || (live !== undefined && replicasOf(live.object) > 1)) return [];
    return next.mounts
      .filter(
        ({ identity, backing, isWritable }) => identity?.type === "anonymous" && backing.type === "claim" && isWritable,
      )
      .map(({ path, backing }) =>
        hazard(
          "writer",
          [next.name, path],
          `all replicas of ${next.name} would write to ${describeBacking(backing)} at ${path}, although Docker gives each its own volume`,
          "Run one replica, or use a named volume if the replicas can share it",
        ),
      );
  });
}
