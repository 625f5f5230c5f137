import { validateClientConfig } from "../admissionregistration/webhook_validation.ts";
import type { SchemaCompiler } from "../custom/compiler.ts";
import { getOwn } from "../custom/json_value.ts";
import { itemSchemaOf } from "../custom/prune.ts";
import { schemaProblems } from "../custom/schema_validation.ts";
import type { Observed } from "../kind.ts";
import { sameValue } from "../machinery/equality.ts";
import { dns1035LabelProblems, dnsSubdomainProblems } from "../machinery/names.ts";
import { checkImmutable, checkOneOf, tooManyItemsError } from "../machinery/validation.ts";
import { duplicateValue, type FieldError, forbiddenValue, invalidValue, requiredValue } from "../meta/status_error.ts";
import type { DeepReadonly } from "../schema.ts";
import { apiApproval, approvalAnnotation } from "./api_approval.ts";
import type {
  CustomResourceColumnDefinition,
  CustomResourceConversion,
  CustomResourceDefinition,
  CustomResourceDefinitionNames,
  CustomResourceSubresources,
} from "./definition_messages.ts";
import type { JsonSchema } from "./json_schema.ts";

type Definition = DeepReadonly<CustomResourceDefinition>;
type Version = Definition["spec"]["versions"][number];

/**
 * Validates a CRD with Kubernetes' rules and messages. `old` is absent on create. If `compiler` is given, patterns and
 * CEL rules are validated too.
 *
 * As in Kubernetes, a field that is identical in all versions is reported under a top-level path: for example,
 * "spec.subresources" instead of "spec.versions[0].subresources".
 */
export function validateDefinition(
  definition: Definition,
  old?: Observed<CustomResourceDefinition>,
  compiler?: SchemaCompiler,
): FieldError[] {
  const { spec, metadata } = definition;
  const errors: FieldError[] = [];
  if (old === undefined && metadata?.name !== `${spec.names.plural}.${spec.group}`)
    errors.push(invalidValue("metadata.name", metadata?.name ?? "", 'must be spec.names.plural+"."+spec.group'));
  errors.push(
    ...validateGroup(spec.group),
    ...checkOneOf(spec.scope, ["Cluster", "Namespaced"], "spec.scope", "required"),
    ...validateVersions(spec.versions, old?.spec.versions ?? [], compiler),
  );
  for (const field of ["plural", "singular", "kind", "listKind"] as const)
    if (!spec.names[field]) errors.push(requiredValue(`spec.names.${field}`));
  errors.push(...validateNames(spec.names, "spec.names"), ...validateConversion(spec.conversion));
  if (old !== undefined && isEstablished(old)) errors.push(...validateCaBundle(spec.conversion, old.spec.conversion));
  if (spec.preserveUnknownFields === true && old?.spec.preserveUnknownFields !== true)
    errors.push(
      invalidValue(
        "spec.preserveUnknownFields",
        true,
        "cannot set to true, set x-kubernetes-preserve-unknown-fields to true in spec.versions[*].schema instead",
      ),
    );
  if (old !== undefined) errors.push(...validateImmutableFields(definition, old));
  errors.push(...validateStatus(definition), ...validateApproval(definition, old));
  return errors;
}

function validateGroup(group: string): FieldError[] {
  if (group === "") return [requiredValue("spec.group")];
  const problems = dnsSubdomainProblems(group);
  if (problems.length > 0) return [invalidValue("spec.group", group, problems.join(","))];
  return group.includes(".") ? [] : [invalidValue("spec.group", group, "should be a domain with at least one dot")];
}

function isEstablished({ status }: Observed<CustomResourceDefinition>): boolean {
  return (
    status.conditions?.some((condition) => condition.type === "Established" && condition.status === "True") === true
  );
}

function validateImmutableFields({ spec }: Definition, old: Observed<CustomResourceDefinition>): FieldError[] {
  return [
    ...(isEstablished(old)
      ? [
          ...checkImmutable(spec.scope, old.spec.scope, "spec.scope"),
          ...checkImmutable(spec.names.kind, old.spec.names.kind, "spec.names.kind"),
        ]
      : []),
    ...checkImmutable(spec.group, old.spec.group, "spec.group"),
    ...checkImmutable(spec.names.plural, old.spec.names.plural, "spec.names.plural"),
  ];
}

function validateVersions(
  versions: readonly Version[],
  old: readonly Version[],
  compiler: SchemaCompiler | undefined,
): FieldError[] {
  const errors: FieldError[] = [];
  /** Returns a function that maps a version index to the error path of a per-version field. */
  const errorPathFor = (part: "schema" | "subresources" | "additionalPrinterColumns" | "selectableFields") => {
    const isSameInAllVersions = versions.every(
      (version) => version[part] !== undefined && sameValue(version[part], versions[0]?.[part]),
    );
    return (index: number) =>
      isSameInAllVersions ? `spec.${part === "schema" ? "validation" : part}` : `spec.versions[${index}].${part}`;
  };
  const errorPaths = {
    schema: errorPathFor("schema"),
    subresources: errorPathFor("subresources"),
    additionalPrinterColumns: errorPathFor("additionalPrinterColumns"),
    selectableFields: errorPathFor("selectableFields"),
  };
  const checkedPaths = new Set<string>();
  const checkOncePerPath = (path: string, check: () => FieldError[]) => {
    if (!checkedPaths.has(path)) errors.push(...check());
    checkedPaths.add(path);
  };
  for (const [index, version] of versions.entries()) {
    const at = `spec.versions[${index}]`;
    const problems = dns1035LabelProblems(version.name);
    if (problems.length > 0) errors.push(invalidValue(`${at}.name`, version.name, problems.join(",")));
    for (const problem of deprecationProblems(version))
      errors.push(invalidValue(`${at}.deprecationWarning`, version.deprecationWarning, problem));
    // Safe cast: the value was checked against JsonSchemaProps, which JsonSchema mirrors.
    const schema = version.schema?.openAPIV3Schema as JsonSchema | undefined;
    const hasStatus = version.subresources?.status !== undefined;
    const oldSchema = old.find(({ name }) => name === version.name)?.schema;
    if (schema === undefined) errors.push(requiredValue(`${at}.schema.openAPIV3Schema`, "schemas are required"));
    // Skip an unchanged schema. The rules or cost estimates may have become stricter since it was accepted, and that
    // must not block other updates.
    else if (oldSchema === undefined || !sameValue(oldSchema, version.schema))
      checkOncePerPath(`${errorPaths.schema(index)}.openAPIV3Schema`, () =>
        schemaProblems(schema, `${errorPaths.schema(index)}.openAPIV3Schema`, {
          hasStatusSubresource: hasStatus,
          compiler,
        }),
      );
    checkOncePerPath(errorPaths.subresources(index), () =>
      validateSubresources(version.subresources, errorPaths.subresources(index)),
    );
    checkOncePerPath(errorPaths.additionalPrinterColumns(index), () =>
      (version.additionalPrinterColumns ?? []).flatMap((column, number) =>
        validateColumn(column, `${errorPaths.additionalPrinterColumns(index)}[${number}]`),
      ),
    );
    checkOncePerPath(errorPaths.selectableFields(index), () =>
      validateSelectableFields(version, schema, errorPaths.selectableFields(index)),
    );
  }
  if (new Set(versions.map(({ name }) => name)).size < versions.length)
    errors.push(invalidValue("spec.versions", versions, "must contain unique version names"));
  if (versions.filter(({ storage }) => storage).length !== 1)
    errors.push(invalidValue("spec.versions", versions, "must have exactly one version marked as storage version"));
  return errors;
}

function deprecationProblems({ deprecated, deprecationWarning: text }: Version): string[] {
  if (text === undefined) return [];
  if (deprecated !== true) return ["can only be set for deprecated versions"];
  const problems: string[] = [];
  if (text.length > 256) problems.push("must be <= 256 characters long");
  if (text === "") problems.push("must not be an empty string");
  const unprintableIndex = text.search(/[\p{C}\p{Zl}\p{Zp}]/u);
  if (unprintableIndex >= 0)
    problems.push(
      `must only contain printable UTF-8 characters; non-printable character found at index ${unprintableIndex}`,
    );
  return problems;
}

function validateNames(names: DeepReadonly<CustomResourceDefinitionNames>, path: string): FieldError[] {
  const errors: FieldError[] = [];
  const check = (value: string | undefined, at: string, mixedCase = false) => {
    if (!value) return;
    const problems = dns1035LabelProblems(mixedCase ? value.toLowerCase() : value);
    const prefix = mixedCase ? "may have mixed case, but should otherwise match: " : "";
    if (problems.length > 0) errors.push(invalidValue(`${path}.${at}`, value, prefix + problems.join(",")));
  };
  check(names.plural, "plural");
  check(names.singular, "singular");
  check(names.kind, "kind", true);
  check(names.listKind, "listKind", true);
  // `check` skips empty values. Replace an empty list entry with the invalid name "-", so that it is reported.
  for (const [index, name] of (names.shortNames ?? []).entries()) check(name || "-", `shortNames[${index}]`);
  if (names.kind !== "" && names.kind === names.listKind)
    errors.push(invalidValue(`${path}.listKind`, names.listKind, "kind and listKind may not be the same"));
  for (const [index, name] of (names.categories ?? []).entries()) check(name || "-", `categories[${index}]`);
  return errors;
}

function validateSubresources(subresources: DeepReadonly<CustomResourceSubresources> | undefined, path: string) {
  const { scale } = subresources ?? {};
  if (scale === undefined) return [];
  const check = (value: string, field: string, roots: readonly string[]): FieldError[] => {
    const at = `${path}.scale.${field}`;
    if (value === "") return [requiredValue(at)];
    if (!value.startsWith(".")) return [invalidValue(at, value, "must be a simple json path starting with .")];
    if (roots.some((root) => value.startsWith(`.${root}.`))) return [];
    const allowedRoots = roots.length > 1 ? `either ${roots.map((root) => `.${root}`).join(" or ")}` : `.${roots[0]}`;
    return [invalidValue(at, value, `should be a json path under ${allowedRoots}`)];
  };
  return [
    ...check(scale.specReplicasPath, "specReplicasPath", ["spec"]),
    ...check(scale.statusReplicasPath, "statusReplicasPath", ["status"]),
    ...(scale.labelSelectorPath ? check(scale.labelSelectorPath, "labelSelectorPath", ["spec", "status"]) : []),
  ];
}

const columnTypes: readonly string[] = ["boolean", "date", "integer", "number", "string"];
const columnFormats: readonly string[] = ["byte", "date", "date-time", "double", "float", "int32", "int64", "password"];

function validateColumn(column: DeepReadonly<CustomResourceColumnDefinition>, path: string): FieldError[] {
  const { name, type, format = "", jsonPath } = column;
  const errors: FieldError[] = [];
  if (name === "") errors.push(requiredValue(`${path}.name`));
  const oneOf = `must be one of ${columnTypes.join(",")}`;
  if (type === "") errors.push(requiredValue(`${path}.type`, oneOf));
  else if (!columnTypes.includes(type)) errors.push(invalidValue(`${path}.type`, type, oneOf));
  if (format !== "" && !columnFormats.includes(format))
    errors.push(invalidValue(`${path}.format`, format, `must be one of ${columnFormats.join(",")}`));
  if (jsonPath === "") errors.push(requiredValue(`${path}.JSONPath`));
  else if (!jsonPath.startsWith("."))
    errors.push(invalidValue(`${path}.JSONPath`, jsonPath, "must be a simple json path starting with ."));
  return errors;
}

const maxSelectableFields = 8;

function validateSelectableFields(version: Version, schema: JsonSchema | undefined, path: string): FieldError[] {
  const fields = (version.selectableFields ?? []).map(({ jsonPath }) => jsonPath);
  const errors = fields.flatMap((jsonPath, index): FieldError[] => {
    const at = `${path}[${index}].jsonPath`;
    if (jsonPath === "") return [requiredValue(at)];
    const schemaOrError = schemaAt(schema, jsonPath);
    if (typeof schemaOrError === "string") return [invalidValue(at, jsonPath, `is an invalid path: ${schemaOrError}`)];
    return [
      ...(/^\.metadata(\.|$)/.test(jsonPath)
        ? [invalidValue(at, jsonPath, "must not point to fields in metadata")]
        : []),
      ...(["string", "boolean", "integer"].includes(schemaOrError.type ?? "")
        ? []
        : [
            invalidValue(
              at,
              jsonPath,
              "must point to a field of type string, boolean or integer. Enum string fields and strings with formats are allowed.",
            ),
          ]),
      ...(fields.indexOf(jsonPath) < index ? [duplicateValue(at, jsonPath)] : []),
    ];
  });
  const distinct = new Set(fields).size;
  return distinct > maxSelectableFields ? [...errors, tooManyItemsError(path, distinct, maxSelectableFields)] : errors;
}

/** Returns the schema of the field at `jsonPath`, or an error message. */
function schemaAt(schema: JsonSchema | undefined, jsonPath: string): JsonSchema | string {
  if (!/^(\.[A-Za-z_][\w-]*)+$/.test(jsonPath)) return "expected a path of field names, such as .spec.color";
  let found = schema;
  for (const name of jsonPath.slice(1).split(".")) {
    const next = found && itemSchemaOf(found) === undefined ? getOwn(found.properties, name) : undefined;
    if (next === undefined) return `does not refer to a valid field: no field ${JSON.stringify(name)}`;
    found = next;
  }
  return found ?? "does not refer to a valid field";
}

const reviewVersions: readonly string[] = ["v1", "v1beta1"];

function validateConversion(conversion: DeepReadonly<CustomResourceConversion> | undefined): FieldError[] {
  if (conversion === undefined) return [];
  const { strategy, webhook } = conversion;
  const path = "spec.conversion";
  const versionsPath = `${path}.conversionReviewVersions`;
  const errors = checkOneOf(strategy, ["None", "Webhook"], `${path}.strategy`, "required");
  const versions = webhook?.conversionReviewVersions ?? [];
  if (strategy !== "Webhook") {
    const detail = "should not be set when strategy is not set to Webhook";
    if (webhook?.clientConfig !== undefined) errors.push(forbiddenValue(`${path}.webhookClientConfig`, detail));
    if (versions.length > 0) errors.push(forbiddenValue(versionsPath, detail));
    return errors;
  }
  if (webhook?.clientConfig === undefined)
    errors.push(requiredValue(`${path}.webhookClientConfig`, "required when strategy is set to Webhook"));
  else errors.push(...validateClientConfig(webhook.clientConfig, `${path}.webhookClientConfig`));
  if (versions.length === 0) return [...errors, requiredValue(versionsPath)];
  for (const [index, version] of versions.entries()) {
    const at = `${versionsPath}[${index}]`;
    if (versions.indexOf(version) < index) errors.push(invalidValue(at, version, "duplicate version"));
    else for (const problem of dns1035LabelProblems(version)) errors.push(invalidValue(at, version, problem));
  }
  if (!versions.some((version) => reviewVersions.includes(version)))
    errors.push(invalidValue(versionsPath, versions, `must include at least one of ${reviewVersions.join(", ")}`));
  return errors;
}

/**
 * Validates a change to the CA bundle of an established CRD. The new bundle may be invalid only if the old bundle was
 * invalid too. An empty bundle counts as valid. CRDs that are not established yet are not checked, because installers
 * may start with a placeholder bundle.
 */
function validateCaBundle(
  conversion: DeepReadonly<CustomResourceConversion> | undefined,
  old: DeepReadonly<CustomResourceConversion> | undefined,
): FieldError[] {
  const bundle = conversion?.webhook?.clientConfig?.caBundle ?? "";
  const oldBundle = old?.webhook?.clientConfig?.caBundle ?? "";
  if (bundle === "" || containsCertificate(bundle) || (oldBundle !== "" && !containsCertificate(oldBundle))) return [];
  const detail = "unable to load root certificates: unable to parse bytes as PEM block";
  return [invalidValue("spec.conversion.webhookClientConfig.caBundle", bundle, detail)];
}

function containsCertificate(base64: string): boolean {
  return atob(base64).includes("-----BEGIN CERTIFICATE-----");
}

/**
 * Validates `acceptedNames`, and checks that every stored version is still in the spec, so that its objects stay
 * readable.
 */
export function validateStatus({ spec, status }: Definition): FieldError[] {
  const errors = validateNames(status?.acceptedNames ?? { kind: "", plural: "" }, "status.acceptedNames");
  const path = "status.storedVersions";
  const stored = status?.storedVersions ?? [];
  if (stored.length === 0) return [...errors, invalidValue(path, stored, "must have at least one stored version")];
  for (const { name, storage } of spec.versions)
    if (storage && !stored.includes(name))
      errors.push(invalidValue(path, stored, `must have the storage version ${name}`));
  for (const [index, name] of stored.entries())
    if (!spec.versions.some((version) => version.name === name))
      errors.push(
        invalidValue(
          `${path}[${index}]`,
          name,
          `missing from spec.versions; ${name} was previously a storage version, and must remain in spec.versions until a storage migration ensures no data remains persisted in ${name} and removes ${name} from status.storedVersions`,
        ),
      );
  return errors;
}

function validateApproval({ spec, metadata = {} }: Definition, old: Definition | undefined): FieldError[] {
  const approval = apiApproval(spec.group, metadata);
  if (approval === undefined || approval.state === "approved" || approval.state === "bypassed") return [];
  if (old !== undefined && apiApproval(spec.group, old.metadata ?? {})?.state === approval.state) return [];
  const at = `metadata.annotations[${approvalAnnotation}]`;
  return approval.state === "missing"
    ? [requiredValue(at, approval.message)]
    : [invalidValue(at, metadata.annotations?.[approvalAnnotation], approval.message)];
}
