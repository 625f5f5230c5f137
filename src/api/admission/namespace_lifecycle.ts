import { notFound } from "../../kinds/meta/status_error.ts";
import { keyBytes, objectKey } from "../registry/storage/keys.ts";
import type { ObjectStorage } from "../registry/storage/object_storage.ts";
import { type AdmissionPlugin, type AdmissionRequest, admissionForbidden } from "./admission.ts";

const namespacesResource = { group: "", plural: "namespaces" };
/** These namespaces contain objects that the cluster requires. */
const undeletableNamespaces: readonly string[] = ["default", "kube-system", "kube-public"];

/**
 * Rejects the creation of objects in a missing or terminating namespace, and the deletion of system namespaces. A
 * namespace may start terminating right after this check, so the store accepts the write only if the namespace has not
 * changed since.
 */
export class NamespaceLifecycle implements AdmissionPlugin {
  readonly name = "NamespaceLifecycle";
  readonly #storage: ObjectStorage;

  constructor(storage: ObjectStorage) {
    this.#storage = storage;
  }

  async validate(request: AdmissionRequest): Promise<void> {
    const { kind, operation, namespace, name } = request;
    if (
      operation === "DELETE" &&
      kind.group === "" &&
      kind.plural === "namespaces" &&
      undeletableNamespaces.includes(name)
    )
      throw admissionForbidden(request, "this namespace may not be deleted");
    if (operation !== "CREATE" || namespace === undefined) return;
    const key = objectKey(namespacesResource, undefined, namespace);
    const entry = await this.#storage.get(key);
    if (entry === undefined) throw notFound(namespacesResource, namespace);
    request.storeComparisons.push({ key: keyBytes(key), target: "mod", result: "=", operand: entry.modRevision });
    if (entry.object.metadata.deletionTimestamp === undefined) return;
    throw admissionForbidden(
      request,
      `unable to create new content in namespace ${namespace} because it is being terminated`,
      [
        {
          reason: "NamespaceTerminating",
          message: `namespace ${namespace} is being terminated`,
          field: "metadata.namespace",
        },
      ],
    );
  }
}
