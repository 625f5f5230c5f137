import { nameSuffix, type Random } from "../../env/random.ts";
import { isMirrorPod } from "../../kinds/core/pod/admission.ts";
import { qualifiedResource, StatusError } from "../../kinds/meta/status_error.ts";
import { isRecord } from "../../lib/record.ts";
import { podTokenExpirationSeconds } from "../authentication/service_account_tokens.ts";
import type { Fields } from "../registry/object.ts";
import { objectKey } from "../registry/storage/keys.ts";
import type { ObjectStorage } from "../registry/storage/object_storage.ts";
import type { AdmissionPlugin, AdmissionRequest } from "./admission.ts";

const serviceAccountsResource = { group: "", plural: "serviceaccounts" };

/**
 * The name prefix and mount path of the token volume. Clients in pods depend on them, so they are the same as in
 * Kubernetes.
 */
const volumePrefix = "kube-api-access-";
const mountPath = "/var/run/secrets/kubernetes.io/serviceaccount";

/**
 * Checks that a pod's ServiceAccount exists, copies the account's imagePullSecrets to the pod, and mounts a token
 * unless automountServiceAccountToken is false.
 *
 * The "default" ServiceAccount may be missing, because a controller creates it shortly after the namespace. Requiring
 * it would reject a pod that is created right after its namespace.
 */
export class ServiceAccountAdmission implements AdmissionPlugin {
  readonly name = "ServiceAccount";
  readonly #storage: ObjectStorage;
  readonly #random: Random;

  constructor(storage: ObjectStorage, random: Random) {
    this.#storage = storage;
    this.#random = random;
  }

  async mutate({ kind, operation, subresource, namespace, name, object }: AdmissionRequest): Promise<void> {
    if (kind.group !== "" || kind.plural !== "pods" || operation !== "CREATE" || subresource !== undefined) return;
    const spec = object?.spec;
    if (object === undefined || !isRecord(spec) || isMirrorPod(object)) return;
    const requestedName = spec.serviceAccountName;
    const accountName = typeof requestedName === "string" && requestedName !== "" ? requestedName : "default";
    // Set the name now, so that webhooks see it.
    spec.serviceAccountName = accountName;
    const entry = await this.#storage.get(objectKey(serviceAccountsResource, namespace, accountName));
    if (entry === undefined && accountName !== "default")
      throw new StatusError(
        403,
        "Forbidden",
        `${qualifiedResource(kind)} "${name}" is forbidden: error looking up service account ${namespace}/${accountName}: serviceaccount "${accountName}" not found`,
        { name, group: kind.group, kind: kind.plural },
      );
    const accountObject: Readonly<Fields> = entry?.object ?? {};
    const { imagePullSecrets, automountServiceAccountToken = true } = accountObject;
    if (Array.isArray(imagePullSecrets) && imagePullSecrets.length > 0 && spec.imagePullSecrets === undefined)
      spec.imagePullSecrets = structuredClone(imagePullSecrets);
    if (spec.automountServiceAccountToken ?? automountServiceAccountToken) this.#mountToken(spec);
  }

  /** Mounts the token volume in every container that does not already have a mount at the token's path. */
  #mountToken(spec: Fields): void {
    const volumes = recordsIn(spec.volumes);
    const existingVolume = volumes.find(
      (volume) => typeof volume.name === "string" && volume.name.startsWith(volumePrefix),
    );
    const name = existingVolume?.name ?? volumePrefix + nameSuffix(this.#random);
    let hasAddedMount = false;
    for (const container of [...recordsIn(spec.initContainers), ...recordsIn(spec.containers)]) {
      const mounts = recordsIn(container.volumeMounts);
      if (mounts.some((mount) => mount.mountPath === mountPath)) continue;
      container.volumeMounts = [...mounts, { name, readOnly: true, mountPath }];
      hasAddedMount = true;
    }
    if (hasAddedMount && existingVolume === undefined) spec.volumes = [...volumes, tokenVolume(name)];
  }
}

function recordsIn(list: unknown): Fields[] {
  return Array.isArray(list) ? list.filter(isRecord) : [];
}

function tokenVolume(name: unknown): Fields {
  return {
    name,
    projected: {
      defaultMode: 0o644,
      sources: [
        { serviceAccountToken: { expirationSeconds: podTokenExpirationSeconds, path: "token" } },
        { configMap: { name: "kube-root-ca.crt", items: [{ key: "ca.crt", path: "ca.crt" }] } },
        {
          downwardAPI: {
            items: [{ path: "namespace", fieldRef: { apiVersion: "v1", fieldPath: "metadata.namespace" } }],
          },
        },
      ],
    },
  };
}
