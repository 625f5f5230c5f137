/** Decides which new volumes start with a service's files. See "Filling a volume" in data/files/DESIGN.md. Pure. */
import { type AppData, isWithin } from "../../../wherry_api/storage/app_files_api.ts";
import { filledByAnnotation } from "../../../wherry_api/storage/kept_files.ts";
import type { Backing, Mount } from "../../compose/service/mounts.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { findByKindAndName, isKind, replicasOf } from "../../model/objects/workloads.ts";
import type { RecordedService } from "../../model/record/record.ts";
import { isSameBacking, mountsOfWorkload } from "../../model/record/services.ts";
import type { Release } from "../../model/releases/release.ts";
import type { ClusterSnapshot, Step } from "../../plan/facts/plan.ts";

export interface Fill {
  readonly service: string;
  /** The Deployment that has the files. */
  readonly source: LiveObject;
  readonly node: string;
  readonly path: string;
  readonly backing: Extract<Backing, { readonly type: "claim" | "hostPath" }>;
  /** Whether the deploy fails if the volume cannot get the files. False if none is undismissed data. */
  readonly isRequired: boolean;
  /** Whether a release that never served has filled the claim. That copy is outdated, and goes to the trash. */
  readonly replacesClaim: boolean;
}

/** With any other failure, such as a domain that answers with errors, a service may have accepted writes. */
const startFailures = ["Crash", "CannotStart", "FailingProbe", "OutOfMemory", "WrongImage"];

export const isFilledClaim = (one: LiveObject): boolean =>
  isKind(one, "PersistentVolumeClaim") && one.object.metadata?.annotations?.[filledByAnnotation] !== undefined;

export const mountsBacking = (workload: LiveObject, backing: Backing): boolean =>
  mountsOfWorkload(workload).some((one) => isSameBacking(one.backing, backing));

/** Whether a failed release has filled the claim, and no service has served with it. */
export function isOutdated(
  { objects }: Pick<ClusterSnapshot, "objects">,
  claim: LiveObject,
  releases: readonly Release[],
): boolean {
  const number = Number(claim.object.metadata?.annotations?.[filledByAnnotation]);
  const release = releases.find((one) => one.number === number);
  if (release === undefined || release.baseline !== undefined) return false;
  if (release.outcome === "deployed" && release.failure === undefined) return false;
  const backing = { type: "claim", name: claim.name } as const;
  if (!objects.some((one) => isKind(one, "ReplicaSet") && mountsBacking(one, backing))) return true;
  // A release has no baseline if one of its services fails, although the others serve.
  const services = release.changes.filter(({ object }) => /^(Deployment|DaemonSet)\//.test(object));
  const isFollowed = releases.some((one) => one.number > number && one.restores === undefined && one.baseline);
  return services.length === 1 && startFailures.includes(release.failureCode ?? "") && !isFollowed;
}

/** Returns the filled claim that `service` would have at `path`, if that exists already. */
export function filledClaimAt(
  { objects }: ClusterSnapshot,
  { namespace, mounts }: RecordedService,
  path: string,
): LiveObject | undefined {
  const names = mounts.flatMap((one) =>
    one.backing.type === "claim" && isWithin(path, one.path) ? one.backing.name : [],
  );
  return objects.find((one) => isFilledClaim(one) && one.namespace === namespace && names.includes(one.name));
}

/** `services` are those that the deploy replaces, with their new mounts. */
export function planFills(
  observed: ClusterSnapshot,
  app: AppData,
  services: readonly RecordedService[],
  releases: readonly Release[],
): Fill[] {
  const { objects } = observed;
  const fillOf = ({ name, namespace, workload }: RecordedService, { path, backing, ...mount }: Mount): Fill[] => {
    const source = findByKindAndName(objects, "Deployment", namespace, workload);
    const changed = app.changed?.find(({ service }) => service === name);
    const [node, otherNode] = changed?.nodes ?? [];
    if (source === undefined || node === undefined || otherNode !== undefined || replicasOf(source.object) > 1)
      return [];
    if (!mount.isWritable || mount.subPath || mountsOfWorkload(source).some((one) => one.path === path)) return [];
    if (backing.type !== "claim" && (backing.type !== "hostPath" || (backing.node ?? node) !== node)) return [];
    const data = app.data.filter(
      (one) =>
        one.service === name &&
        (one.isRunning || one.isWaiting) &&
        (one.parts ?? [one.path]).some((part) => isWithin(one.isDatabase ? one.path : part, path)),
    );
    if (data.length === 0 && !changed?.otherPaths.some((one) => isWithin(one, path))) return [];
    const claim =
      backing.type === "claim"
        ? findByKindAndName(objects, "PersistentVolumeClaim", namespace, backing.name)
        : undefined;
    const isUsed = objects.some((one) => isKind(one, "Deployment", "DaemonSet") && mountsBacking(one, backing));
    if (isUsed || (claim !== undefined && !isOutdated(observed, claim, releases))) return [];
    const isRequired = data.some(({ isDismissed, isFromStart }) => !isDismissed && !isFromStart);
    return [{ service: name, source, node, path, backing, isRequired, replacesClaim: claim !== undefined }];
  };
  const fills = services.flatMap((service) => service.mounts.flatMap((mount) => fillOf(service, mount)));
  // Two services' files must not be mixed in one volume.
  return fills.filter((one) => fills.find(({ backing }) => isSameBacking(backing, one.backing)) === one);
}

/** The steps of the outdated claims, and of the one-shot services that have run on them and must run again. */
export function stepsToReplace({ objects }: ClusterSnapshot, steps: readonly Step[], fills: readonly Fill[]): Step[] {
  const outdated = fills.flatMap(({ backing, replacesClaim }) =>
    replacesClaim && backing.type === "claim" ? backing : [],
  );
  return steps.filter((step) => {
    if (step.type !== "apply" || outdated.length === 0) return false;
    const { manifest } = step;
    if (!findByKindAndName(objects, manifest.kind.kind, manifest.namespace, manifest.name)) return false;
    return isKind(manifest, "Job")
      ? outdated.some((backing) => mountsBacking(manifest, backing))
      : isKind(manifest, "PersistentVolumeClaim") && outdated.some(({ name }) => name === manifest.name);
  });
}
