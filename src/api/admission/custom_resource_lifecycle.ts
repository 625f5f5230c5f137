import { customResourceDefinitionKind } from "../../kinds/apiextensions/custom_resource_definition.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { keyBytes, objectKey } from "../registry/storage/keys.ts";
import type { ObjectStorage } from "../registry/storage/object_storage.ts";
import type { AdmissionPlugin, AdmissionRequest } from "./admission.ts";

/**
 * Rejects the creation of a custom resource if its CRD is deleted or terminating. To close the race with a concurrent
 * deletion, the store accepts the write only if the CRD has not changed since this check.
 */
export class CustomResourceLifecycle implements AdmissionPlugin {
  readonly name = "CustomResourceLifecycle";
  readonly #storage: ObjectStorage;

  constructor(storage: ObjectStorage) {
    this.#storage = storage;
  }

  async validate({ kind, operation, subresource, storeComparisons }: AdmissionRequest): Promise<void> {
    if (kind.custom === undefined || kind.custom.builtIn || operation !== "CREATE" || subresource !== undefined) return;
    const key = objectKey(customResourceDefinitionKind, undefined, kind.custom.crdName);
    const entry = await this.#storage.get(key);
    if (entry === undefined) throw new StatusError(404, "NotFound", "the server could not find the requested resource");
    if (entry.object.metadata.deletionTimestamp !== undefined)
      throw new StatusError(
        405,
        "MethodNotAllowed",
        "create not allowed while custom resource definition is terminating",
        { group: kind.group, kind: kind.plural },
      );
    storeComparisons.push({ key: keyBytes(key), target: "mod", result: "=", operand: entry.modRevision });
  }
}
