/** Fits a Compose project's claims to the ones that exist, because a claim can neither shrink nor change its class. */
import { compareQuantities, tryParseQuantity } from "../../../kinds/machinery/quantity.ts";
import { failoverAfterAnnotation } from "../../../kinds/storage/replicated.ts";
import { fieldOf, isRecord } from "../../../lib/record.ts";
import {
  builtInFailoverAfter,
  failoverClassName,
  replicatedClassName,
} from "../../../wherry_api/storage/replicated_classes.ts";
import type { Bundle } from "../bundle.ts";
import type { Manifest } from "../manifest.ts";
import { findByKindAndName, isKind } from "../record/workloads.ts";
import type { ClusterSnapshot, LiveObject } from "./plan.ts";
import { referencesObject } from "./usage.ts";

const claimKind = "PersistentVolumeClaim";
const classOf = ({ object }: LiveObject) => fieldOf(object, "spec", "storageClassName");
const sizeOf = ({ object }: LiveObject) => String(fieldOf(object, "spec", "resources", "requests", "storage"));

export function withExistingClaimSettings(
  { objects }: ClusterSnapshot,
  bundle: Bundle,
): { bundle: Bundle; notes: string[] } {
  if (bundle.project === undefined) return { bundle, notes: [] };
  const notes: string[] = [];
  const fitted = bundle.manifests.map((manifest) => {
    const live =
      isKind(manifest, claimKind) && findByKindAndName(objects, claimKind, manifest.namespace, manifest.name);
    if (!live) return manifest;
    const claim = withExistingClass(manifest, live);
    const [size, liveSize] = [manifest, live].map((one) => tryParseQuantity(sizeOf(one)));
    if (size === undefined || liveSize === undefined || compareQuantities(size, liveSize) >= 0) return claim;
    notes.push(
      `the volume ${manifest.name} keeps its size of ${sizeOf(live)}, because a volume cannot shrink. Raise its driver_opts.size to match`,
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
    if (claims.length === 0 || fieldOf(manifest.object, "spec", "template") === undefined) return manifest;
    const path = ["spec", "template", "metadata", "annotations", failoverAfterAnnotation];
    return withField(manifest, path, claims.map((name) => `${name}=${builtInFailoverAfter}`).join());
  });
  return { bundle: { ...bundle, manifests }, notes };
}

/** The two built-in classes differ only in failover, which an annotation can override. */
function withExistingClass(claim: Manifest, live: LiveObject): Manifest {
  const classes = [classOf(claim), classOf(live)];
  if (!classes.includes(replicatedClassName) || !classes.includes(failoverClassName)) return claim;
  const setting = classOf(claim) === failoverClassName ? builtInFailoverAfter : "never";
  const annotated = withField(claim, ["metadata", "annotations", failoverAfterAnnotation], setting);
  return withField(annotated, ["spec", "storageClassName"], classOf(live));
}

function withField(manifest: Manifest, path: readonly string[], value: unknown): Manifest {
  const set = (parent: unknown, [key = "", ...rest]: readonly string[]): Record<string, unknown> => ({
    ...(isRecord(parent) ? parent : {}),
    [key]: rest.length === 0 ? value : set(fieldOf(parent, key), rest),
  });
  return { ...manifest, object: set(manifest.object, path) };
}
