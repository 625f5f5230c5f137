import { compareQuantities, parseQuantity } from "../../kinds/machinery/quantity.ts";
import { failoverAfterAnnotation, replicatedDriver } from "../../kinds/storage/failover_setting.ts";
import { hasSyncWritesMark, syncWritesAnnotation } from "../../kinds/storage/replicated.ts";
import { volumeAnnotations } from "../../kinds/storage/volume_annotations.ts";
import { isRecord } from "../../lib/record.ts";
import type { Fields } from "../registry/object.ts";
import type { WatchedObjects } from "../registry/watch/watched_objects.ts";
import { type AdmissionPlugin, type AdmissionRequest, admissionForbidden } from "./admission.ts";

/**
 * The finalizers that protect PVCs and PVs from deletion while they are in use, keyed by "PLURAL.GROUP" (the core group
 * is empty). The storage protection controller removes the finalizers.
 */
const protectionFinalizers: ReadonlyMap<string, string> = new Map([
  ["persistentvolumeclaims.", "kubernetes.io/pvc-protection"],
  ["persistentvolumes.", "kubernetes.io/pv-protection"],
]);

/** Adds the protection finalizer to new PVCs and PVs. */
export const storageObjectInUseProtection: AdmissionPlugin = {
  name: "StorageObjectInUseProtection",
  mutate({ kind, operation, subresource, object }) {
    const finalizer = protectionFinalizers.get(`${kind.plural}.${kind.group}`);
    if (finalizer === undefined || operation !== "CREATE" || subresource !== undefined || object === undefined) return;
    const { finalizers = [] } = object.metadata;
    if (!finalizers.includes(finalizer)) object.metadata.finalizers = [...finalizers, finalizer];
  },
};

/** Allows a PVC to be expanded only if it is bound and its StorageClass allows expansion. */
export class ClaimResize implements AdmissionPlugin {
  readonly name = "PersistentVolumeClaimResize";
  readonly #classes: WatchedObjects;

  constructor(classes: WatchedObjects) {
    this.#classes = classes;
  }

  validate(request: AdmissionRequest): void | Promise<void> {
    const { kind, operation, subresource, object, old } = request;
    if (kind.group !== "" || kind.plural !== "persistentvolumeclaims" || operation !== "UPDATE") return;
    if (subresource !== undefined || object === undefined || old === undefined) return;
    const oldSize = sizeOf(old);
    const newSize = sizeOf(object);
    if (oldSize === undefined || newSize === undefined) return;
    if (compareQuantities(parseQuantity(newSize), parseQuantity(oldSize)) <= 0) return;
    if (!isRecord(old.status) || old.status.phase !== "Bound")
      throw admissionForbidden(request, "Only bound persistent volume claims can be expanded");
    const check = () => {
      const name = classOf(object);
      const allowed = name !== "" && name === classOf(old) && this.#classes.byName().get(name)?.allowVolumeExpansion;
      if (!allowed)
        throw admissionForbidden(
          request,
          "only dynamically provisioned pvc can be resized and the storageclass that provisions the pvc must support resize",
        );
    };
    const loading = this.#classes.ensureLoaded();
    return loading ? loading.then(check) : check();
  }
}

/** Rejects a failover setting on a claim that is not replicated, where it would have no effect. */
export class ClaimFailover implements AdmissionPlugin {
  readonly name = "PersistentVolumeClaimFailover";
  readonly #classes: WatchedObjects;

  constructor(classes: WatchedObjects) {
    this.#classes = classes;
  }

  validate(request: AdmissionRequest): void | Promise<void> {
    const { kind, subresource, object, old } = request;
    if (kind.group !== "" || kind.plural !== "persistentvolumeclaims" || subresource !== undefined) return;
    const value = object?.metadata.annotations?.[failoverAfterAnnotation];
    const oldAnnotations = old?.metadata.annotations ?? {};
    if (object === undefined || value === undefined || value === oldAnnotations[failoverAfterAnnotation]) return;
    const check = () => {
      const name = classOf(object);
      const provisioner =
        oldAnnotations[volumeAnnotations.provisioner] ?? this.#classes.byName().get(name)?.provisioner;
      if (provisioner === replicatedDriver) return;
      const rule = `${failoverAfterAnnotation} needs a replicated volume`;
      // A claim may be created before its class.
      if (provisioner === undefined && name !== "")
        request.warnings.push(`${rule}, and class "${name}" does not exist`);
      else
        throw admissionForbidden(
          request,
          `${rule}, and class "${name}" is not replicated. Remove the annotation, or use a replicated class`,
        );
    };
    const loading = this.#classes.ensureLoaded();
    return loading ? loading.then(check) : check();
  }
}

/** A client before 0.5.0 does not know `--sync-writes`, so its deploy would remove the mark without a word. */
export const syncWritesProtection: AdmissionPlugin = {
  name: "SyncWritesProtection",
  validate(request) {
    const { kind, subresource, object, old } = request;
    if (kind.group !== "apps" || kind.plural !== "deployments" || subresource !== undefined || !object || !old) return;
    if (!hasSyncWritesMark(old) || object.metadata.annotations?.[syncWritesAnnotation] !== undefined) return;
    throw admissionForbidden(
      request,
      `the app has --sync-writes, which this change would turn off. Upgrade your wherry command. To turn it off, deploy with --no-sync-writes, or set the annotation ${syncWritesAnnotation} to "false"`,
    );
  },
};

type Claim = Readonly<Fields> & {
  readonly metadata: { readonly annotations?: Readonly<Record<string, string>> | undefined };
};

function classOf({ metadata, spec }: Claim): string {
  const annotatedClass = metadata.annotations?.["volume.beta.kubernetes.io/storage-class"];
  return annotatedClass ?? (isRecord(spec) && typeof spec.storageClassName === "string" ? spec.storageClassName : "");
}

function sizeOf({ spec }: Claim): string | undefined {
  const resources = isRecord(spec) ? spec.resources : undefined;
  const requests = isRecord(resources) ? resources.requests : undefined;
  return isRecord(requests) && typeof requests.storage === "string" ? requests.storage : undefined;
}
