import { defineKind } from "../kind.ts";
import { nameColumn } from "../machinery/columns.ts";
import { dns1035LabelProblems } from "../machinery/names.ts";
import { checkDnsSubdomain, checkImmutable, checkName, type Errors } from "../machinery/validation.ts";
import { validateConditions } from "../meta/condition_validation.ts";
import { Condition, ObjectMeta } from "../meta/meta.ts";
import { invalidField, invalidValue, requiredValue } from "../meta/status_error.ts";
import { type DeepReadonly, type Infer, list, message, optional, required, string } from "../schema.ts";

export const GroupResource = message("io.k8s.apimachinery.pkg.apis.meta.v1.GroupResource", {
  group: required(1, string),
  resource: required(2, string),
});
export type GroupResource = Infer<typeof GroupResource>;

export const StorageVersionMigrationSpec = message("io.k8s.api.storagemigration.v1.StorageVersionMigrationSpec", {
  resource: required(1, GroupResource),
});

export const StorageVersionMigrationStatus = message("io.k8s.api.storagemigration.v1.StorageVersionMigrationStatus", {
  conditions: optional(1, list(Condition), {
    patchMergeKey: "type",
    patchStrategy: "merge",
    listType: "map",
    listMapKeys: ["type"],
  }),
  resourceVersion: optional(2, string),
});
export type StorageVersionMigrationStatus = Infer<typeof StorageVersionMigrationStatus>;

export const StorageVersionMigration = message("io.k8s.api.storagemigration.v1.StorageVersionMigration", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: optional(2, StorageVersionMigrationSpec),
  status: optional(3, StorageVersionMigrationStatus),
});
export type StorageVersionMigration = Infer<typeof StorageVersionMigration>;

type Status = DeepReadonly<StorageVersionMigrationStatus>;
export type MigrationState = "Running" | "Succeeded" | "Failed";

export function isInState({ conditions = [] }: Status, state: MigrationState): boolean {
  return conditions.some(({ type, status }) => type === state && status === "True");
}

/** Formats a group and resource, such as "secrets" or "widgets.example.com". */
export function groupResourceText({ group, resource }: DeepReadonly<GroupResource>): string {
  return group === "" ? resource : `${resource}.${group}`;
}

function validateStatusChange(status: Status, old: Status): Errors {
  const { resourceVersion = "", conditions = [] } = status;
  const errors = validateConditions(conditions, "status.conditions");
  if (!/^([1-9]\d*)?$/.test(resourceVersion))
    errors.push(invalidValue("status.resourceVersion", resourceVersion, "must be a positive decimal integer"));
  if (old.resourceVersion && old.resourceVersion !== resourceVersion)
    errors.push(invalidValue("status.resourceVersion", resourceVersion, "field is immutable"));
  const addConditionError = (detail: string) => errors.push(invalidField("status.conditions", detail));
  if (isInState(status, "Succeeded") && isInState(status, "Failed"))
    addConditionError("Both success and failed conditions cannot be true at the same time");
  if (isInState(old, "Succeeded") && !isInState(status, "Succeeded"))
    addConditionError("Success condition cannot be set to false once it is true");
  if (isInState(old, "Failed") && !isInState(status, "Failed"))
    addConditionError("Failed condition cannot be set to false once it is true");
  return errors;
}

export const storageVersionMigrationKind = defineKind<typeof StorageVersionMigration>({
  group: "storagemigration.k8s.io",
  version: "v1",
  kind: "StorageVersionMigration",
  plural: "storageversionmigrations",
  singular: "storageversionmigration",
  namespaced: false,
  schema: StorageVersionMigration,
  status: true,
  columns: [
    nameColumn,
    {
      name: "Resource",
      type: "string",
      description: "The resource whose objects are rewritten.",
      cell: ({ spec }) => groupResourceText({ group: "", resource: "", ...(spec.resource as Partial<GroupResource>) }),
    },
    {
      name: "Status",
      type: "string",
      description: "Running, Succeeded or Failed.",
      cell: ({ status }) =>
        (["Failed", "Succeeded", "Running"] as const).find((state) => isInState(status, state)) ?? "Unknown",
    },
  ],
  validate({ spec }, { old }) {
    if (old !== undefined) return checkImmutable(spec, old.spec, "spec");
    const { group = "", resource = "" } = spec?.resource ?? {};
    const path = "spec.resource";
    return [
      ...(resource === ""
        ? [requiredValue(`${path}.resource`, "resource is required to be set")]
        : checkName(dns1035LabelProblems, resource, `${path}.resource`)),
      ...(group === "" ? [] : checkDnsSubdomain(group, `${path}.group`)),
    ];
  },
  validateStatus: ({ status = {} }, { old }) => validateStatusChange(status, old?.status ?? {}),
});
