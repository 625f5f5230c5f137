import { nameSuffix, type Random } from "../../env/random.ts";
import { isMirrorPod } from "../../kinds/core/pod/admission.ts";
import { qualifiedResource, StatusError } from "../../kinds/meta/status_error.ts";
import { isRecord } from "../../lib/record.ts";
import { podTokenSeconds } from "../authentication/service_account_tokens.ts";
import type { Fields } from "../registry/object.ts";
import { objectKey } from "../registry/storage/keys.ts";
import type { ObjectStorage } from "../registry/storage/object_storage.ts";
import type { AdmissionPlugin, AdmissionRequest } from "./admission.ts";

const serviceAccounts = { group: "", plural: "serviceaccounts" };

/** Kubernetes' names: programs in pods look there. */
const volumePrefix = "kube-api-access-";
const mountPath = "/var/run/secrets/kubernetes.io/serviceaccount";

/**
 * A pod runs as a ServiceAccount that exists, takes over its imagePullSecrets, and has its token, unless one of the two says no. "default"
 * need not be there yet: the controller makes it a moment after its namespace, and who creates both in one go should not fail.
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
    const said = spec.serviceAccountName;
    const account = typeof said === "string" && said !== "" ? said : "default";
    // Now, so that webhooks see it.
    spec.serviceAccountName = account;
    const entry = await this.#storage.get(objectKey(serviceAccounts, namespace, account));
    if (entry === undefined && account !== "default")
      throw new StatusError(
        403,
        "Forbidden",
        `${qualifiedResource(kind)} "${name}" is forbidden: error looking up service account ${namespace}/${account}: serviceaccount "${account}" not found`,
        { name, group: kind.group, kind: kind.plural },
      );
    const stored: Readonly<Fields> = entry?.object ?? {};
    const { imagePullSecrets, automountServiceAccountToken = true } = stored;
    if (Array.isArray(imagePullSecrets) && imagePullSecrets.length > 0 && spec.imagePullSecrets === undefined)
      spec.imagePullSecrets = structuredClone(imagePullSecrets);
    if (spec.automountServiceAccountToken ?? automountServiceAccountToken) this.#mountToken(spec);
  }

  /** Where a container mounts something of its own there, that stays. */
  #mountToken(spec: Fields): void {
    const volumes = fieldsIn(spec.volumes);
    const present = volumes.find((volume) => typeof volume.name === "string" && volume.name.startsWith(volumePrefix));
    const name = present?.name ?? volumePrefix + nameSuffix(this.#random);
    let isMounted = false;
    for (const container of [...fieldsIn(spec.initContainers), ...fieldsIn(spec.containers)]) {
      const mounts = fieldsIn(container.volumeMounts);
      if (mounts.some((mount) => mount.mountPath === mountPath)) continue;
      container.volumeMounts = [...mounts, { name, readOnly: true, mountPath }];
      isMounted = true;
    }
    if (isMounted && present === undefined) spec.volumes = [...volumes, tokenVolume(name)];
  }
}

function fieldsIn(list: unknown): Fields[] {
  return Array.isArray(list) ? list.filter(isRecord) : [];
}

function tokenVolume(name: unknown): Fields {
  return {
    name,
    projected: {
      defaultMode: 0o644,
      sources: [
        { serviceAccountToken: { expirationSeconds: podTokenSeconds, path: "token" } },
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
