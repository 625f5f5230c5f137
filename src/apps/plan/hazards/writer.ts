/**
 * Detects a deploy that would make two workloads write to the same data, and reports it as a hazard that the user must
 * confirm. Services in the same Compose file may share a volume, as in Docker Compose. An "orphan" is a workload that
 * was removed from the files but still exists.
 */

import { listAt } from "../../../lib/record.ts";
import { stoppedKey } from "../../../wherry_api/deploy/compose_label.ts";
import { pauseOf } from "../../../wherry_api/deploy/databases.ts";
import { builtImagePrefix } from "../../builds/image_name.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import type { LiveObject, Manifest } from "../../model/objects/manifest.ts";
import {
  containersOf,
  findByKindAndName,
  isActive,
  isKind,
  isServiceOf,
  isTopLevelWorkload,
  projectOf,
  targetKey,
} from "../../model/objects/workloads.ts";
import type { RecordedMount } from "../../model/record/record.ts";
import { containsData, isSameBacking, mountsOfWorkload, overlapsData } from "../../model/record/services.ts";
import { type Comparison, hazard } from "../facts/comparison.ts";
import type { Leftovers } from "../facts/leftovers.ts";
import { describeBacking } from "../volumes/reuse_volumes.ts";
import { withCopyHazards } from "./writer_copy.ts";

/** The steps and hazards involved in transferring data or ports from old workloads to new ones. */
export interface Handover {
  /** The workloads and Services that must be deleted before the manifests are applied. */
  readonly objectsToDeleteFirst: readonly LiveObject[];
  readonly hazards: readonly Hazard[];
}

const writableMountsOf = (workload: LiveObject | undefined) =>
  workload === undefined ? [] : mountsOfWorkload(workload).filter(({ isWritable }) => isWritable);

export function orphanRemedy({ bundle, options }: Comparison, { kind, name, namespace }: LiveObject): string {
  const pruning =
    options.howToPrune ??
    (bundle.owner?.type === "source" ? "turn on pruning" : "remove the orphans (--remove-orphans)");
  const command = `wherry delete ${kind.singular}/${name} -n ${namespace} --cascade=foreground`;
  return `To stop ${name} first, ${options.prunes ? "" : `${pruning}, or `}run: ${command}`;
}

const isActiveWorkload = (one: LiveObject) => isTopLevelWorkload(one) && isActive(one) && !isKind(one, "CronJob");

/**
 * Finds the old workloads that must stop before new workloads use their data, and the conflicts that remain. `pruned`
 * lists the orphans that this deploy deletes.
 */
export function planDataHandover(
  comparison: Comparison,
  leftovers: Leftovers,
  pruned: readonly LiveObject[],
): Handover {
  const { bundle, manifestsToApply } = comparison;
  const objectsToDeleteFirst: LiveObject[] = [];
  const hazards = anonymousVolumeHazards(comparison);
  for (const { manifest, other, successor, mount } of findConflicts(comparison, leftovers)) {
    const { kind, name, namespace } = other;
    const isInThisProject = namespace === bundle.namespace && isServiceOf(bundle.project, other);
    const conflictText = mount ? `write to ${describeBacking(mount.backing)} (${mount.path})` : "run the same service";
    const addHazard = (otherDescription: string, remedy: string) => {
      const message = `${manifest.name} would start beside ${otherDescription}, and both would ${conflictText}`;
      hazards.push(hazard("writer", [manifest.name, name], message, remedy));
    };
    if (pruned.includes(other) || (isInThisProject && successor && manifestsToApply.includes(successor)))
      objectsToDeleteFirst.push(other);
    else if (leftovers.orphans.includes(other))
      addHazard(`${name}, which is no longer in the files`, orphanRemedy(comparison, other));
    else if (isInThisProject && (successor || !mount)) addHazard(`the old version of ${name}`, `Deploy ${name} too`);
    else if (!isInThisProject && !successor && mayBeSameApp(manifest, other))
      addHazard(
        `the ${kind.kind} ${name}${projectOf(other) ? ` of the project ${projectOf(other)}` : ""} in the namespace ${namespace}`,
        `If both are the same app, deploy it there (-n ${namespace}). Otherwise use other data, or mount it read-only`,
      );
  }
  const starting = manifestsToApply.filter((one) => !isTopLevelWorkload(one) || isActive(one));
  return { objectsToDeleteFirst, hazards: withCopyHazards(comparison.observed, starting, hazards) };
}

interface Conflict {
  readonly manifest: Manifest;
  /** The conflicting workload that is running now. */
  readonly other: LiveObject;
  /** The next version of `other`, if the files have one. */
  readonly successor: Manifest | undefined;
  /** The mount that both workloads would write to. Undefined if the conflict is that both run the same service. */
  readonly mount: RecordedMount | undefined;
}

/**
 * Finds the conflicts in which an applied workload would start writing to the volume of a running workload. Volumes
 * that are meant to be shared are ignored.
 */
function findConflicts(comparison: Comparison, { superseded, orphans }: Leftovers): Conflict[] {
  const { observed, bundle, manifestsToApply, liveOf } = comparison;
  // If the app consists of plain manifests, count a stopped orphan as running, because starting the app in the web
  // console would start the orphan too. A Compose project does not need this, because starting it skips orphans whose
  // data another workload now uses (see `replacedOrphans` in ../run_state.ts).
  const willResume = (one: LiveObject) =>
    bundle.project === undefined &&
    orphans.includes(one) &&
    one.object.metadata?.annotations?.[stoppedKey] !== undefined;
  const running = [...observed.objects, ...(observed.objectsInOtherNamespaces ?? [])].filter(
    (one) => (isActiveWorkload(one) || willResume(one)) && !isKind(one, "Pod") && !superseded.includes(one),
  );
  return manifestsToApply.filter(isActiveWorkload).flatMap((manifest) => {
    const { namespace } = manifest;
    const live = liveOf(manifest);
    const current = live && (isActive(live) || isKind(live, "Job")) ? live : undefined;
    const newMounts = writableMountsOf(manifest).filter(
      (one) =>
        !writableMountsOf(current).some((old) => containsData(old, one)) && !isShareable(comparison, manifest, one),
    );
    // The deploy ends an interrupted upgrade before it starts anything.
    const pause = pauseOf(live?.object);
    const ownJob = pause?.type === "upgrade" && findByKindAndName(running, "Job", namespace, pause.job);
    return running.flatMap((other): Conflict[] => {
      if (other === live || other === ownJob) return [];
      const successor = bundle.manifests.find((one) => one.name === other.name && targetKey(one) === targetKey(other));
      if (other.namespace === namespace && isServiceOf(bundle.project, other) && sharesService(manifest, other))
        return [{ manifest, other, successor, mount: undefined }];
      const mount = newMounts.find((one) => {
        const isWrittenBy = (workload: LiveObject | undefined) =>
          writableMountsOf(workload).some((otherMount) => overlapsData(otherMount, one));
        return isWrittenBy(other) && !isWrittenBy(successor);
      });
      return mount === undefined ? [] : [{ manifest, other, successor, mount }];
    });
  });
}

/**
 * Whether both workloads have a container for the same Compose service. Several services can share one pod. If one of
 * them moves to its own workload, the old pod may still be running it.
 */
function sharesService(manifest: Manifest, other: LiveObject): boolean {
  const names = containersOf(other.object).map(({ name }) => name);
  return containersOf(manifest.object).some(({ name }) => names.includes(name));
}

/**
 * Whether the volume is meant for several writers: NFS or a ReadWriteMany PVC. Always false for a renamed service,
 * which must not run next to its old version.
 */
function isShareable({ observed, changes }: Comparison, manifest: Manifest, { backing }: RecordedMount): boolean {
  if (changes.some((change) => change.manifest === manifest && change.isRenamed)) return false;
  if (backing.type !== "claim") return backing.type === "nfs";
  const claim = findByKindAndName(observed.objects, "PersistentVolumeClaim", manifest.namespace, backing.name);
  return listAt(claim?.object, "spec", "accessModes").includes("ReadWriteMany");
}

/**
 * Whether the workloads may be two copies of one app. Different apps share a directory on purpose, as a media server
 * and a downloader do. The name of a built image includes its project's, so such images are compared by service.
 */
function mayBeSameApp(a: LiveObject, b: LiveObject): boolean {
  const namesOf = (workload: LiveObject) =>
    containersOf(workload.object).map(({ name, image }) => {
      const repository = String(image)
        .replace(/(:[^/]*)?(@.*)?$/, "")
        .replace(/^.*\//, "")
        .replaceAll("_", "-");
      const isBuilt = String(image).startsWith(builtImagePrefix) || repository === `${projectOf(workload)}-${name}`;
      return isBuilt ? name : repository;
    });
  return namesOf(a).some((name) => namesOf(b).includes(name));
}

/** Reports replicas that would share an anonymous volume, although Docker gives each replica its own. */
function anonymousVolumeHazards({ changes }: Comparison): Hazard[] {
  return changes.flatMap(({ next, before }) => {
    if (!next.isScaled) return [];
    const alreadySharedMounts = before?.isScaled ? before.mounts : [];
    return next.mounts
      .filter(({ backing }) => !alreadySharedMounts.some((one) => isSameBacking(one.backing, backing)))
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
