import { defineKind, type Observed } from "../kind.ts";
import { checkMessage } from "../machinery/check.ts";
import { nameColumn } from "../machinery/columns.ts";
import { formatTime } from "../meta/timestamp.ts";
import { CustomResourceDefinition, type CustomResourceDefinitionCondition } from "./definition_messages.ts";
import { validateDefinition, validateStatus } from "./definition_validation.ts";
import { checkNestedSchemas, type JsonSchema } from "./json_schema.ts";

/** The finalizer that blocks the deletion of a CRD until all its custom resources are deleted. */
export const cleanupFinalizer = "customresourcecleanup.apiextensions.k8s.io";

type Version = Observed<CustomResourceDefinition>["spec"]["versions"][number];

export function schemaOf(version: Version): JsonSchema | undefined {
  // Safe cast: the value was checked against JsonSchemaProps, which JsonSchema mirrors.
  return version.schema?.openAPIV3Schema as JsonSchema | undefined;
}

export function isConditionTrue({ status }: Observed<CustomResourceDefinition>, type: string): boolean {
  return status.conditions?.some((condition) => condition.type === type && condition.status === "True") === true;
}

/** Sets a condition on `definition` in place. `lastTransitionTime` changes only if the condition's status changes. */
export function setCondition(
  definition: CustomResourceDefinition,
  condition: Omit<CustomResourceDefinitionCondition, "lastTransitionTime">,
  nowMs: number,
): void {
  definition.status ??= {};
  const conditions = definition.status.conditions ?? [];
  definition.status.conditions = conditions;
  const at = conditions.findIndex(({ type }) => type === condition.type);
  const old = conditions[at];
  const since = old?.status === condition.status ? old.lastTransitionTime : undefined;
  const next = { ...condition, lastTransitionTime: since ?? formatTime(nowMs) };
  if (at < 0) conditions.push(next);
  else conditions[at] = next;
}

/** Adds the storage version to `storedVersions`. Only a user or a storage migration removes versions. */
function recordStoredVersion({ spec, status }: CustomResourceDefinition): void {
  const storage = spec.versions.find((version) => version.storage)?.name;
  if (storage === undefined || status === undefined) return;
  status.storedVersions ??= [];
  if (!status.storedVersions.includes(storage)) status.storedVersions.push(storage);
}

export const customResourceDefinitionKind = defineKind<typeof CustomResourceDefinition>({
  group: "apiextensions.k8s.io",
  version: "v1",
  kind: "CustomResourceDefinition",
  plural: "customresourcedefinitions",
  singular: "customresourcedefinition",
  shortNames: ["crd", "crds"],
  categories: ["api-extensions"],
  namespaced: false,
  schema: CustomResourceDefinition,
  status: true,
  generation: true,
  columns: [
    nameColumn,
    {
      name: "Created At",
      type: "date",
      description: "When the API server created the definition.",
      cell: ({ metadata }) => metadata.creationTimestamp,
    },
  ],
  check(value, options) {
    const { object, problems } = checkMessage(CustomResourceDefinition, value, options);
    const versions = object.spec?.versions?.map((version) => {
      const originalSchema = version.schema?.openAPIV3Schema;
      const checkedSchema = checkNestedSchemas(originalSchema);
      // Safe cast: `checkNestedSchemas` keeps the shape of the JSON schema that it is given.
      return checkedSchema === originalSchema
        ? version
        : { ...version, schema: { openAPIV3Schema: checkedSchema as typeof originalSchema } };
    });
    return { object: versions ? { ...object, spec: { ...object.spec, versions } } : object, problems };
  },
  defaults({ spec }) {
    const { names } = spec;
    if (names.kind !== "") {
      names.singular ||= names.kind.toLowerCase();
      names.listKind ||= `${names.kind}List`;
    }
    spec.conversion ??= { strategy: "None" };
    const service = spec.conversion.webhook?.clientConfig?.service;
    if (service) service.port ??= 443;
    // Kubernetes omits this field if it is false, so do the same. A new CRD may not set it to true.
    if (spec.preserveUnknownFields === false) delete spec.preserveUnknownFields;
  },
  prepareForCreate(definition) {
    definition.status = { acceptedNames: { kind: "", plural: "" }, conditions: [], storedVersions: [] };
    recordStoredVersion(definition);
  },
  prepareForUpdate: recordStoredVersion,
  validate: (definition, { old }) => validateDefinition(definition, old),
  validateStatus,
  prepareForDelete(definition, nowMs) {
    definition.metadata ??= {};
    definition.metadata.finalizers ??= [];
    if (!definition.metadata.finalizers.includes(cleanupFinalizer))
      definition.metadata.finalizers.push(cleanupFinalizer);
    setCondition(
      definition,
      {
        type: "Terminating",
        status: "True",
        reason: "InstanceDeletionPending",
        message: "CustomResourceDefinition marked for deletion; CustomResource deletion will be initiated soon",
      },
      nowMs,
    );
  },
});
