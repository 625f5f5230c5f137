import { rfc3339 } from "../../../env/clock.ts";
import { nameSuffix, uuid } from "../../../env/random.ts";
import { errorsBlockingCreate } from "../../../kinds/machinery/ratchet.ts";
import { metadataWarnings, validateMetadata } from "../../../kinds/meta/metadata_validation.ts";
import { alreadyExists, invalid, StatusError, validateWithErrorLimit } from "../../../kinds/meta/status_error.ts";
import { admissionRequest, mutate, validate } from "../../admission/admission.ts";
import { type ApiObject, copyJson, deepFreeze, type StoredObject } from "../object.ts";
import { allocatorFor, type Registry, type RequestScope } from "../registry.ts";
import { objectKey } from "../storage/keys.ts";
import { commitObject } from "./commit.ts";
import { ensureSpecAndStatus, resolveNamespace } from "./incoming.ts";
import { initialManagedFields } from "./managed_fields.ts";
import { admissionOptions, type WriteOptions } from "./query.ts";

/** The maximum length of a generated name, including the random suffix, as in Kubernetes. */
const maxGeneratedNameLength = 63;
const maxAttempts = 20;
/**
 * The status of a new object is cleared, except for these resources. A Node keeps its status, because the kubelet sends
 * the status when it registers the Node.
 */
const resourcesKeepingStatus: readonly string[] = ["nodes"];

/** Stores a new object. Throws AlreadyExists, Invalid, Forbidden, or an admission error. */
export async function createObject(
  registry: Registry,
  scope: RequestScope,
  body: ApiObject,
  options: WriteOptions,
  warnings: string[],
  keepsBodyManagedFields = false,
): Promise<StoredObject> {
  const { kind, namespace } = scope;
  const { metadata } = body;
  resolveNamespace(kind, body, namespace);
  const generateName = (metadata.name ?? "") === "" ? (metadata.generateName ?? "") : "";
  const assignGeneratedName = () => {
    if (generateName !== "")
      metadata.name = generateName.slice(0, maxGeneratedNameLength - 5) + nameSuffix(registry.random);
  };
  assignGeneratedName();
  metadata.uid = uuid(registry.random);
  metadata.creationTimestamp = rfc3339(registry.clock.now());
  for (const field of ["deletionTimestamp", "deletionGracePeriodSeconds", "selfLink"] as const) delete metadata[field];
  const presetManagedFields = keepsBodyManagedFields ? metadata.managedFields : undefined;
  delete metadata.managedFields;
  if (kind.status && kind.custom) delete body.status;
  else if (kind.status && !resourcesKeepingStatus.includes(kind.plural)) body.status = {};
  ensureSpecAndStatus(kind, body);
  kind.defaults?.(body);
  const manager = { name: options.fieldManager, subresource: undefined };
  metadata.managedFields = presetManagedFields ?? initialManagedFields(kind, body, manager, registry.clock.now());

  const allocator = allocatorFor(registry, kind);
  for (let attempt = 1; ; attempt++) {
    // The allocator writes values such as a ClusterIP into the object, so give each attempt a fresh copy of the body. A
    // retry can then pick a new value if a concurrent request took the previous value.
    const object = allocator ? copyJson(body) : body;
    const admission = admissionRequest(scope, {
      kind,
      operation: "CREATE",
      subresource: undefined,
      name: metadata.name ?? "",
      dryRun: options.dryRun,
      options: admissionOptions(options),
      object,
      old: undefined,
      warnings: attempt === 1 ? warnings : [],
    });
    await mutate(registry.admission, admission);
    if (kind.generation) object.metadata.generation = 1;
    else delete object.metadata.generation;
    kind.prepareForCreate?.(object);
    const allErrors = validateWithErrorLimit(() => [
      ...validateMetadata(kind, object.metadata),
      ...(kind.validate?.(object, { nowMs: registry.clock.now() }) ?? []),
    ]);
    const errors = errorsBlockingCreate(allErrors, kind, object, options.isRestored);
    if (errors.length > 0) throw invalid(kind, object.metadata.name ?? "", errors);
    await validate(registry.admission, admission);
    // A dry run tolerates a resourceVersion, because clients often dry-run an object that they have read.
    if (object.metadata.resourceVersion && !options.dryRun)
      throw new StatusError(500, "", "resourceVersion should not be set on objects to be created");
    if (attempt === 1) warnings.push(...metadataWarnings(object.metadata), ...(kind.warnings?.(object) ?? []));

    const key = objectKey(kind, namespace, object.metadata.name ?? "");
    const allocation = await allocator?.plan(object, undefined);
    if (options.dryRun) {
      if (await registry.storage.get(key)) {
        if (generateName === "") throw alreadyExists(kind, object.metadata.name ?? "");
        assignGeneratedName();
        continue;
      }
      await registry.quotas.check(kind, { key, put: object, old: undefined });
      // Safe cast: the object has all the metadata of a StoredObject except the resourceVersion, which a dry run does
      // not assign.
      return deepFreeze(object as StoredObject);
    }
    const outcome = await commitObject(registry, kind, {
      key,
      expectedModRevision: 0,
      old: undefined,
      put: object,
      compare: [...admission.storeComparisons, ...(allocation?.compare ?? [])],
      extraOperations: allocation?.extraOperations ?? [],
    });
    // A successful put always returns an entry.
    if (outcome.isCommitted && outcome.entry) {
      registry.leaseRenewals.recordPersisted(outcome.entry);
      return outcome.entry.object;
    }
    if (!outcome.isCommitted && outcome.currentEntry) {
      if (generateName === "" || attempt >= maxAttempts) throw alreadyExists(kind, object.metadata.name ?? "");
      assignGeneratedName();
    } else if (attempt >= maxAttempts)
      throw new StatusError(
        409,
        "Conflict",
        `Cannot create ${kind.plural} ${JSON.stringify(metadata.name)}: objects that it depends on changed concurrently ${maxAttempts} times; try again`,
      );
  }
}
