/** Fits a Compose project's claims to the ones that exist, because an apply cannot shrink one or change its class. */

import { compareQuantities, tryParseQuantity } from "../../../kinds/machinery/quantity.ts";
import { failoverAfterAnnotation } from "../../../kinds/storage/replicated.ts";
import { fieldOf, isRecord } from "../../../lib/record.ts";
import { type ClaimToConvert, hasFailoverMark } from "../../../wherry_api/deploy/failover.ts";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import { imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import { localPathClassName } from "../../../wherry_api/storage/local_path.ts";
import {
  builtInFailoverAfter,
  builtInReplicatedClass,
  failoverClassName,
} from "../../../wherry_api/storage/replicated_classes.ts";
import { defaultClaimSize } from "../../compose/volumes/docker_volumes.ts";
import type { Bundle } from "../../model/bundle.ts";
import { templateOf } from "../../model/objects/fields.ts";
import type { LiveObject, Manifest } from "../../model/objects/manifest.ts";
import { referencesObject } from "../../model/objects/usage.ts";
import { findByKindAndName, isKind } from "../../model/objects/workloads.ts";
import { lastApplied } from "../../model/patch/last_applied.ts";
import type { ClusterSnapshot } from "../facts/plan.ts";

const claimKind = "PersistentVolumeClaim";
const classPath = ["spec", "storageClassName"];
const classOf = ({ object }: LiveObject) => fieldOf(object, ...classPath);
/** The claim of an image's VOLUME has an empty class. */
export const isLocalClaim = (claim: LiveObject): boolean =>
  classOf(claim) === undefined || classOf(claim) === localPathClassName || imageVolumeOf(claim.object) !== undefined;
const isBuiltInReplicated = (claim: LiveObject) => builtInReplicatedClass(String(classOf(claim))) !== undefined;
const sizeOf = ({ object }: LiveObject) => String(fieldOf(object, "spec", "resources", "requests", "storage"));

export function withExistingClaimSettings(
  { objects }: ClusterSnapshot,
  bundle: Bundle,
  turnsFailoverOff: boolean,
): { bundle: Bundle; notes: Note[]; changedClasses: ClaimToConvert[] } {
  if (bundle.project === undefined) return { bundle, notes: [], changedClasses: [] };
  const changedClasses: ClaimToConvert[] = [];
  const notes: Note[] = [];
  const fitted = bundle.manifests.map((manifest) => {
    if (!isKind(manifest, claimKind)) return manifest;
    const live = findByKindAndName(objects, claimKind, manifest.namespace, manifest.name);
    const wanted = withWantedClass(manifest, live);
    if (live === undefined) return wanted;
    const mustConvert = classOf(live) !== undefined && isLocalClaim(live) && !isLocalClaim(wanted);
    if (mustConvert) changedClasses.push({ claim: manifest.name, className: String(classOf(wanted)) });
    const claim = mustConvert
      ? withField(wanted, classPath, classOf(live))
      : withExistingClass(wanted, live, turnsFailoverOff);
    if (isLocalClaim(wanted) && !isLocalClaim(claim))
      notes.push(
        noteOf`KeptClass: the volume ${manifest.name} keeps its data and stays in the replicated class, but does not fail over`,
      );
    const [size, liveSize] = [manifest, live].map((one) => tryParseQuantity(sizeOf(one)));
    if (size === undefined || liveSize === undefined || compareQuantities(size, liveSize) >= 0) return claim;
    // A conversion enlarges volumes whose files name no size.
    if (!hasFailoverMark(manifest.object) || sizeOf(manifest) !== defaultClaimSize)
      notes.push(
        noteOf`KeptSize: the volume ${manifest.name} keeps its size of ${sizeOf(live)}, because a volume cannot shrink. Raise its driver_opts.size to match`,
      );
    return withField(claim, ["spec", "resources", "requests", "storage"], sizeOf(live));
  });
  // A pod can be fenced only from its start, so turning failover on re-creates the pods.
  const turnedOn = fitted.filter(
    (one) =>
      isKind(one, claimKind) && one.object.metadata?.annotations?.[failoverAfterAnnotation] === builtInFailoverAfter,
  );
  const manifests = fitted.map((manifest) => {
    const claims = turnedOn.filter(({ object }) => referencesObject(manifest.object, object)).map(({ name }) => name);
    if (claims.length === 0 || templateOf(manifest.object) === undefined) return manifest;
    const path = ["spec", "template", "metadata", "annotations", failoverAfterAnnotation];
    return withField(manifest, path, claims.map((name) => `${name}=${builtInFailoverAfter}`).join());
  });
  return { bundle: { ...bundle, manifests }, notes, changedClasses };
}

/** The setting makes every volume fail over, except one that is on other storage than Wherry's. */
function withWantedClass(claim: Manifest, live: LiveObject | undefined): Manifest {
  const current = { ...claim, object: classOf(claim) === undefined && live ? live.object : claim.object };
  const isWherrys = isLocalClaim(current) || isBuiltInReplicated(current);
  return hasFailoverMark(claim.object) && isWherrys ? withField(claim, classPath, failoverClassName) : claim;
}

/** A volume stays replicated. The two built-in classes differ only in failover, which an annotation can override. */
function withExistingClass(claim: Manifest, live: LiveObject, turnsFailoverOff: boolean): Manifest {
  // After an interrupted deploy, a converted claim looks as if it had its class by default.
  const hasDefaultClass =
    !turnsFailoverOff && classOf(claim) === undefined && fieldOf(lastApplied(live.object), ...classPath) === undefined;
  if (hasDefaultClass || !isBuiltInReplicated(live) || !(isLocalClaim(claim) || isBuiltInReplicated(claim)))
    return claim;
  const kept = withField(claim, classPath, classOf(live));
  const [isOn, isOnByClass] = [claim, live].map((one) => classOf(one) === failoverClassName);
  // If failover has been off, the pods may have started without fencing.
  const wasOverridden =
    fieldOf(lastApplied(live.object), "metadata", "annotations", failoverAfterAnnotation) !== undefined;
  if (isOn === isOnByClass && !(isOn && wasOverridden)) return kept;
  return withField(kept, ["metadata", "annotations", failoverAfterAnnotation], isOn ? builtInFailoverAfter : "never");
}

function withField(manifest: Manifest, path: readonly string[], value: unknown): Manifest {
  const set = (parent: unknown, [key = "", ...rest]: readonly string[]): Record<string, unknown> => ({
    ...(isRecord(parent) ? parent : {}),
    [key]: rest.length === 0 ? value : set(fieldOf(parent, key), rest),
  });
  return { ...manifest, object: set(manifest.object, path) };
}
