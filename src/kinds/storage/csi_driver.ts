import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { sameValue } from "../machinery/equality.ts";
import { checkImmutable, checkOneOf, type Errors } from "../machinery/validation.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { duplicateValue, invalidValue, notSupportedValue } from "../meta/status_error.ts";
import { boolean, type Infer, int64, list, message, optional, required, string } from "../schema.ts";

export const TokenRequest = message("io.k8s.api.storage.v1.TokenRequest", {
  audience: required(1, string),
  expirationSeconds: optional(2, int64),
});
export type TokenRequest = Infer<typeof TokenRequest>;

export const CSIDriverSpec = message("io.k8s.api.storage.v1.CSIDriverSpec", {
  attachRequired: optional(1, boolean),
  fsGroupPolicy: optional(5, string),
  nodeAllocatableUpdatePeriodSeconds: optional(9, int64),
  podInfoOnMount: optional(2, boolean),
  preventPodSchedulingIfMissing: optional(11, boolean),
  requiresRepublish: optional(7, boolean),
  seLinuxMount: optional(8, boolean),
  serviceAccountTokenInSecrets: optional(10, boolean),
  storageCapacity: optional(4, boolean),
  tokenRequests: optional(6, list(TokenRequest), { listType: "atomic" }),
  volumeLifecycleModes: optional(3, list(string), { listType: "set" }),
});
export type CSIDriverSpec = Infer<typeof CSIDriverSpec>;

export const CSIDriver = message("io.k8s.api.storage.v1.CSIDriver", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: required(2, CSIDriverSpec),
});
export type CSIDriver = Infer<typeof CSIDriver>;

const fsGroupPolicies = ["File", "None", "ReadWriteOnceWithFSType"];
const lifecycleModes: readonly string[] = ["Ephemeral", "Persistent"];
const minTokenSeconds = 600;
const maxTokenSeconds = 2 ** 32;

function validateTokens(requests: readonly TokenRequest[]): Errors {
  const errors: Errors = [];
  const audiences = new Set<string>();
  for (const [index, { audience, expirationSeconds: seconds }] of requests.entries()) {
    const at = `spec.tokenRequests[${index}]`;
    if (audiences.has(audience)) {
      errors.push(duplicateValue(`${at}.audience`, audience));
      continue;
    }
    audiences.add(audience);
    const reportInvalidExpiration = (detail: string) =>
      errors.push(invalidValue(`${at}.expirationSeconds`, seconds, detail));
    if (seconds === undefined) continue;
    if (seconds < minTokenSeconds) reportInvalidExpiration("may not specify a duration less than 10 minutes");
    if (seconds > maxTokenSeconds) reportInvalidExpiration("may not specify a duration larger than 2^32 seconds");
  }
  return errors;
}

function validateSpec(spec: CSIDriverSpec): Errors {
  const { volumeLifecycleModes = [], tokenRequests = [], serviceAccountTokenInSecrets } = spec;
  const errors = checkOneOf(spec.fsGroupPolicy, fsGroupPolicies, "spec.fsGroupPolicy", "optional");
  errors.push(...validateTokens(tokenRequests));
  for (const mode of volumeLifecycleModes)
    if (!lifecycleModes.includes(mode))
      errors.push(notSupportedValue("spec.volumeLifecycleModes", mode, lifecycleModes));
  if (serviceAccountTokenInSecrets !== undefined && tokenRequests.length === 0)
    errors.push(
      invalidValue(
        "spec.serviceAccountTokenInSecrets",
        serviceAccountTokenInSecrets,
        "serviceAccountTokenInSecrets is only valid when tokenRequests is specified",
      ),
    );
  const seconds = spec.nodeAllocatableUpdatePeriodSeconds;
  if (seconds !== undefined && seconds < 10)
    errors.push(
      invalidValue("spec.nodeAllocatableUpdatePeriodSeconds", seconds, "must be greater than or equal to 10 seconds"),
    );
  return errors;
}

export const csiDriverKind = defineKind<typeof CSIDriver>({
  group: "storage.k8s.io",
  version: "v1",
  kind: "CSIDriver",
  plural: "csidrivers",
  singular: "csidriver",
  returnsDeletedObject: true,
  namespaced: false,
  schema: CSIDriver,
  columns: [
    nameColumn,
    {
      name: "AttachRequired",
      type: "boolean",
      description: "Whether a volume is attached to the node before it is mounted.",
      cell: ({ spec }) => spec.attachRequired ?? true,
    },
    {
      name: "PodInfoOnMount",
      type: "boolean",
      description: "Whether pod information is passed to the driver on mount.",
      cell: ({ spec }) => spec.podInfoOnMount ?? false,
    },
    {
      name: "StorageCapacity",
      type: "boolean",
      description: "Whether the scheduler considers the driver's storage capacity.",
      cell: ({ spec }) => spec.storageCapacity ?? false,
    },
    {
      name: "TokenRequests",
      type: "string",
      description: "Audiences of the ServiceAccount tokens that the driver is given.",
      cell: ({ spec }) => spec.tokenRequests?.map(({ audience }) => audience).join(",") ?? "<unset>",
    },
    {
      name: "RequiresRepublish",
      type: "boolean",
      description: "Whether mounted volumes are republished periodically.",
      cell: ({ spec }) => spec.requiresRepublish ?? false,
    },
    {
      name: "Modes",
      type: "string",
      description: "The supported volume lifecycle modes: Persistent or Ephemeral.",
      cell: ({ spec }) => (spec.volumeLifecycleModes ?? []).join(",") || "<none>",
    },
    ageColumn,
  ],
  defaults({ spec }) {
    spec.attachRequired ??= true;
    spec.fsGroupPolicy ??= "ReadWriteOnceWithFSType";
    for (const field of ["podInfoOnMount", "storageCapacity", "requiresRepublish", "seLinuxMount"] as const)
      spec[field] ??= false;
    spec.preventPodSchedulingIfMissing ??= false;
    if ((spec.volumeLifecycleModes ?? []).length === 0) spec.volumeLifecycleModes = ["Persistent"];
  },
  /**
   * Increments the generation only for changes that affect a running driver. The generation is unset until the first
   * such change.
   */
  prepareForUpdate({ spec, metadata }, old) {
    const generationFields = ["tokenRequests", "requiresRepublish", "seLinuxMount"] as const;
    if (metadata !== undefined && generationFields.some((field) => !sameValue(spec[field], old.spec[field])))
      metadata.generation = Number(old.metadata.generation ?? 0) + 1;
  },
  validate({ spec }, { old }) {
    const errors = validateSpec(spec);
    if (old === undefined) return errors;
    // The misspelled field path "attachedRequired" matches Kubernetes' error message.
    errors.push(...checkImmutable(spec.attachRequired, old.spec.attachRequired, "spec.attachedRequired"));
    errors.push(
      ...checkImmutable(spec.volumeLifecycleModes, old.spec.volumeLifecycleModes, "spec.volumeLifecycleModes"),
    );
    return errors;
  },
  warnings: ({ spec }) =>
    spec.nodeAllocatableUpdatePeriodSeconds === undefined
      ? []
      : [
          "spec.nodeAllocatableUpdatePeriodSeconds has no effect, because Wherry reads a driver's volume limit only " +
            "when the driver registers. Restart the driver to update the limit",
        ],
});
