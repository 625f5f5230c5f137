import { isRecord } from "../../lib/record.ts";
import { isConditionTrue, schemaOf } from "../apiextensions/custom_resource_definition.ts";
import type { CustomResourceDefinition } from "../apiextensions/definition_messages.ts";
import type { JsonSchema } from "../apiextensions/json_schema.ts";
import { gatewayGroup } from "../gateway/gateway_kind.ts";
import {
  type AnyKind,
  apiVersionOf,
  type FieldGetter,
  type KubeObject,
  type Observed,
  type Versions,
} from "../kind.ts";
import { TypeMismatch } from "../machinery/check.ts";
import { type FieldError, invalidValue, StatusError } from "../meta/status_error.ts";
import { validateCheckAnnotation } from "../networking/check_annotation.ts";
import { traefikGroup } from "../traefik/objects.ts";
import { traefikWarnings, validateTraefikObject } from "../traefik/validation.ts";
import { needsCompiler, type SchemaCompiler } from "./compiler.ts";
import { type Converter, createVersionConversion } from "./conversion.ts";
import { setDefaults } from "./defaulting.ts";
import { rootDescriptor } from "./descriptor.ts";
import { fieldAt, setFieldAt } from "./field_path.ts";
import { type ObjectValidator, validateObject, validateStatusUpdate } from "./object_validation.ts";
import { printerColumns } from "./printer_columns.ts";
import { prune } from "./prune.ts";
import { publishedSchema } from "./published_schema.ts";

type Definition = Observed<CustomResourceDefinition>;
type Version = Definition["spec"]["versions"][number];

/**
 * Creates one kind for each served version of a CRD. Returns no kinds until the CRD's names are accepted. The storage
 * version of a terminating CRD is always served, so that its objects can be deleted.
 */
export function customKinds(definition: Definition, serving: ServingOptions = {}): readonly AnyKind[] {
  if (!isConditionTrue(definition, "NamesAccepted") && !isConditionTrue(definition, "Established")) return [];
  const { group, versions: allVersions } = definition.spec;
  const { plural } = definition.status.acceptedNames ?? definition.spec.names;
  const apiVersion = ({ name }: Version) => apiVersionOf(group, name);
  const storageVersion = allVersions.find((version) => version.storage) ?? allVersions[0];
  if (storageVersion === undefined) return [];
  const isTerminating = definition.metadata.deletionTimestamp !== undefined;
  const versionConversion = createVersionConversion({
    group,
    plural,
    storedVersion: apiVersion(storageVersion),
    ...(storageVersion.served || isTerminating
      ? {}
      : { controllerVersion: apiVersion(allVersions.find(({ served }) => served) ?? storageVersion) }),
    schemas: new Map(allVersions.map((version) => [apiVersion(version), schemaOf(version) ?? acceptAllSchema])),
    converter: serving.converter,
  });
  return allVersions
    .filter((version) => version.served || (isTerminating && version === storageVersion))
    .map((version) => kindOf(definition, version, versionConversion, serving));
}

/** Dependencies that only the API server provides. */
export interface ServingOptions {
  /** Compiles the schema's patterns and CEL rules. Without it, they are not checked. */
  readonly compiler?: SchemaCompiler | undefined;
  /** Calls the conversion webhook. Without it, conversion changes only the apiVersion. */
  readonly converter?: Converter | undefined;
  /** A lazy alternative to `compiler`, used for Wherry's built-in CRDs. It is called on the first write. */
  readonly loadCompiler?: (() => Promise<SchemaCompiler>) | undefined;
}

const acceptAllSchema: JsonSchema = { type: "object", "x-kubernetes-preserve-unknown-fields": true };

function kindOf(
  definition: Definition,
  version: Version,
  versionConversion: Versions,
  { loadCompiler, ...serving }: ServingOptions,
): AnyKind {
  let { compiler } = serving;
  const { group, scope } = definition.spec;
  const names = definition.status.acceptedNames ?? definition.spec.names;
  const { kind, plural } = names;
  const { subresources } = version;
  const schema = schemaOf(version) ?? acceptAllSchema;
  const apiVersion = apiVersionOf(group, version.name);
  const isBuiltInTraefik = group === traefikGroup && loadCompiler !== undefined;
  // The CEL rules are compiled lazily, on the first write.
  let validator: ObjectValidator | undefined;
  const getValidator = () => {
    validator ??= { schema, compiler, rules: compiler?.compileRules(schema) };
    return validator;
  };
  return {
    group,
    version: version.name,
    apiVersion,
    versions: versionConversion,
    ...(version.deprecated
      ? { deprecationWarning: version.deprecationWarning ?? `${apiVersion} ${kind} is deprecated` }
      : {}),
    kind,
    listKind: names.listKind || `${kind}List`,
    plural,
    singular: names.singular || kind.toLowerCase(),
    shortNames: names.shortNames ?? [],
    categories: names.categories ?? [],
    namespaced: scope === "Namespaced",
    schema: rootDescriptor(`${group}.${version.name}.${kind}`, schema),
    generation: true,
    status: subresources?.status !== undefined,
    ...(subresources?.scale ? { scale: scaleAccessors(subresources.scale) } : {}),
    columns: printerColumns(version.additionalPrinterColumns),
    selectableFields: selectableFields(version),
    custom: {
      crdName: definition.metadata.name,
      ...(loadCompiler && {
        builtIn: {
          async prepareValidation() {
            if (compiler === undefined && needsCompiler(schema)) compiler = await loadCompiler();
          },
        },
      }),
      openApi: (objectFields, openApi) => publishedSchema(schema, objectFields, openApi, version.selectableFields),
    },
    check(value, options) {
      if (!isRecord(value)) {
        const actualType = Array.isArray(value) ? "array" : typeof value;
        throw new TypeMismatch(`json: cannot unmarshal ${actualType} into Go value of type map[string]interface {}`);
      }
      const { object, problems } = prune(schema, value, options);
      // Safe cast: KubeObject requires only metadata, which was checked. The caller checks apiVersion and kind.
      return { object: object as KubeObject, problems };
    },
    defaults: (object) => void setDefaults(schema, object),
    validate: (object, { old, warnings }) => [
      ...validateObject(getValidator(), object, old, warnings),
      ...(subresources?.scale ? validateScale(subresources.scale, object) : []),
      ...(group === gatewayGroup ? validateCheckAnnotation(object.metadata, old?.metadata) : []),
      ...(isBuiltInTraefik ? validateTraefikObject(kind, object, old) : []),
    ],
    ...(isBuiltInTraefik && { warnings: (object: KubeObject) => traefikWarnings(kind, object) }),
    validateStatus: (object, { old, warnings }) =>
      validateStatusUpdate(getValidator(), { ...object }, { ...old }, warnings),
  };
}

function selectableFields({ selectableFields = [] }: Version): Readonly<Record<string, FieldGetter<KubeObject>>> {
  return Object.fromEntries(
    selectableFields.map(({ jsonPath }) => {
      const name = jsonPath.replace(/^\./, "");
      return [name, (object: Observed<KubeObject>) => String(fieldAt(object, jsonPath) ?? "")];
    }),
  );
}

/** Validates the range of replica counts. Values that are not numbers are left to schema validation. */
function validateScale({ specReplicasPath, statusReplicasPath }: ScalePaths, object: KubeObject): FieldError[] {
  return [specReplicasPath, statusReplicasPath].flatMap((path) => {
    const replicas = fieldAt(object, path);
    const fieldPath = path.replace(/^\./, "");
    if (typeof replicas !== "number") return [];
    if (replicas < 0) return [invalidValue(fieldPath, replicas, "should be a non-negative integer")];
    return replicas > maxReplicas
      ? [invalidValue(fieldPath, replicas, `should be less than or equal to ${maxReplicas}`)]
      : [];
  });
}

const maxReplicas = 2 ** 31 - 1;

type ScalePaths = NonNullable<NonNullable<Version["subresources"]>["scale"]>;

function scaleAccessors({
  specReplicasPath,
  statusReplicasPath,
  labelSelectorPath,
}: ScalePaths): NonNullable<AnyKind["scale"]> {
  return {
    replicas(object) {
      const replicas = fieldAt(object, specReplicasPath);
      if (typeof replicas === "number") return replicas;
      throw new StatusError(
        500,
        "InternalError",
        `Internal error occurred: the spec replicas field ${JSON.stringify(specReplicasPath)} does not exist`,
      );
    },
    statusReplicas(object) {
      const replicas = fieldAt(object, statusReplicasPath);
      return typeof replicas === "number" ? replicas : 0;
    },
    selector(object) {
      const selector = labelSelectorPath === undefined ? "" : fieldAt(object, labelSelectorPath);
      return typeof selector === "string" ? selector : "";
    },
    setReplicas: (object, replicas) => setFieldAt(object, specReplicasPath, replicas),
  };
}
