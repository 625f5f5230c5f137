import { allKinds } from "../../../kinds/all.ts";
import { type AnyKind, apiVersionOf } from "../../../kinds/kind.ts";
import { DeleteOptions, Status, WatchEvent } from "../../../kinds/meta/meta.ts";
import type { KindRegistry } from "../../../kinds/registry.ts";
import { type ApiSubresource, subresourcesOf, verbsOf } from "../api_resources.ts";
import { schemaOf } from "../codec/wire_kinds.ts";
import type { Descriptions } from "./descriptions.ts";
import { type JsonSchema, openApiV3Dialect, SchemaCollection } from "./schemas.ts";

const bodyTypes = ["application/json", "application/yaml", "application/vnd.kubernetes.protobuf"];
const patchTypes = [
  "application/json-patch+json",
  "application/merge-patch+json",
  "application/strategic-merge-patch+json",
  "application/apply-patch+yaml",
];
const customResourcePatchTypes = patchTypes.filter((type) => type !== "application/strategic-merge-patch+json");

function queryParameter(name: string, type = "string"): JsonSchema {
  return { name, in: "query", schema: { type, uniqueItems: true } };
}
function pathParameter(name: string): JsonSchema {
  return { name, in: "path", required: true, schema: { type: "string", uniqueItems: true } };
}
const listParameters = [
  queryParameter("allowWatchBookmarks", "boolean"),
  queryParameter("continue"),
  queryParameter("fieldSelector"),
  queryParameter("labelSelector"),
  queryParameter("limit", "integer"),
  queryParameter("resourceVersion"),
  queryParameter("resourceVersionMatch"),
  queryParameter("sendInitialEvents", "boolean"),
  queryParameter("timeoutSeconds", "integer"),
  queryParameter("watch", "boolean"),
];
/**
 * The query parameters of write operations. kubectl looks for dryRun and fieldValidation on the patch operation to
 * detect whether the server supports them.
 */
const writeParameters = [queryParameter("dryRun"), queryParameter("fieldManager"), queryParameter("fieldValidation")];
const deleteParameters = [
  queryParameter("dryRun"),
  queryParameter("gracePeriodSeconds", "integer"),
  queryParameter("orphanDependents", "boolean"),
  queryParameter("propagationPolicy"),
];

const actionsByVerb: Readonly<Record<string, string>> = {
  get: "get",
  list: "list",
  create: "post",
  update: "put",
  patch: "patch",
  delete: "delete",
  deletecollection: "deletecollection",
};

function contentByMediaType(types: readonly string[], schema: JsonSchema): JsonSchema {
  return Object.fromEntries(types.map((type) => [type, { schema }]));
}

interface OperationOptions {
  readonly verb: string;
  readonly kind: Pick<AnyKind, "group" | "version" | "kind" | "custom" | "returnsDeletedObject">;
  readonly schemas: SchemaCollection;
  readonly schema: JsonSchema;
}

function operation({ verb, kind, schemas, schema }: OperationOptions): JsonSchema {
  const groupVersionKind = { group: kind.group, kind: kind.kind, version: kind.version };
  const okResponse = { 200: { description: "OK", content: contentByMediaType(bodyTypes, schema) } };
  const base = {
    "x-kubernetes-action": actionsByVerb[verb] ?? verb,
    "x-kubernetes-group-version-kind": groupVersionKind,
    responses: okResponse,
  };
  switch (verb) {
    case "list":
      return { ...base, parameters: listParameters };
    case "create":
      return {
        ...base,
        parameters: writeParameters,
        requestBody: { required: true, content: contentByMediaType(["*/*"], schema) },
        responses: { ...okResponse, 201: { description: "Created", content: contentByMediaType(bodyTypes, schema) } },
      };
    case "update":
      return {
        ...base,
        parameters: writeParameters,
        requestBody: { required: true, content: contentByMediaType(["*/*"], schema) },
      };
    case "patch":
      return {
        ...base,
        parameters: [...writeParameters, queryParameter("force", "boolean")],
        // kubectl apply sends a strategic merge patch if that type is listed here.
        requestBody: {
          required: true,
          content: contentByMediaType(kind.custom ? customResourcePatchTypes : patchTypes, { type: "object" }),
        },
      };
    case "delete":
    case "deletecollection": {
      const returnsObject = verb === "delete" && kind.returnsDeletedObject;
      return {
        ...base,
        parameters: verb === "delete" ? deleteParameters : [...deleteParameters, ...listParameters],
        requestBody: { content: contentByMediaType(["*/*"], schemas.add(DeleteOptions)) },
        responses: {
          200: {
            description: "OK",
            content: contentByMediaType(bodyTypes, returnsObject ? schema : schemas.add(Status)),
          },
        },
      };
    }
    default:
      return base;
  }
}

/** Generates the OpenAPI v3 document of one group version from the schemas of its kinds (`kindsInVersion`). */
export function openApiDocument(
  kinds: KindRegistry,
  group: string,
  version: string,
  kindsInVersion: readonly AnyKind[],
  productVersion: string,
  descriptions?: Descriptions,
): JsonSchema {
  const schemas = new SchemaCollection(openApiV3Dialect, descriptions);
  const paths: Record<string, JsonSchema> = {};
  const root = group === "" ? `/api/${version}` : `/apis/${group}/${version}`;
  for (const kind of kindsInVersion) {
    const schema = schemas.addKind(kind);
    const verbs = verbsOf(kind);
    const listSchema = verbs.includes("list") ? schemas.addList(kind) : schema;
    const operationFor = (verb: string) =>
      verbs.includes(verb)
        ? { [methodOf(verb)]: operation({ verb, kind, schemas, schema: verb === "list" ? listSchema : schema }) }
        : {};
    const scope = kind.namespaced ? "/namespaces/{namespace}" : "";
    const scopeParameters = kind.namespaced ? [pathParameter("namespace")] : [];
    const collection = `${root}${scope}/${kind.plural}`;
    paths[collection] = {
      ...operationFor("list"),
      ...operationFor("create"),
      ...operationFor("deletecollection"),
      parameters: [...scopeParameters, queryParameter("pretty")],
    };
    if (kind.namespaced && verbs.includes("list")) paths[`${root}/${kind.plural}`] = operationFor("list");
    Object.assign(paths, watchPaths(kind, root, schemas));
    const objectParameters = [pathParameter("name"), ...scopeParameters, queryParameter("pretty")];
    const objectOperations = {
      ...operationFor("get"),
      ...operationFor("update"),
      ...operationFor("patch"),
      ...operationFor("delete"),
    };
    if (Object.keys(objectOperations).length > 0)
      paths[`${collection}/{name}`] = { ...objectOperations, parameters: objectParameters };
    for (const sub of subresourcesOf(kind)) {
      const path = `${collection}/{name}/${sub.name}`;
      const operations = subresourceOperations(kinds, sub, schemas);
      paths[path] = { ...operations, parameters: objectParameters };
      if (sub.name === "proxy")
        paths[`${path}/{path}`] = { ...operations, parameters: [...objectParameters, pathParameter("path")] };
    }
  }
  // A schema may embed a kind from another group. For example, StatefulSet embeds PersistentVolumeClaim. `addKind`
  // marks the schemas of such embedded kinds with x-kubernetes-group-version-kind.
  for (const kind of allKinds) if (schemas.has(kind.schema)) schemas.addKind(kind);
  return {
    openapi: "3.0.0",
    info: { title: "Kubernetes", version: productVersion },
    paths: Object.fromEntries(Object.entries(paths).sort(([a], [b]) => (a < b ? -1 : 1))),
    components: { schemas: schemas.sorted() },
  };
}

/** The deprecated /api/v1/watch/... paths, which are still served. */
function watchPaths(kind: AnyKind, root: string, schemas: SchemaCollection): Record<string, JsonSchema> {
  if (!verbsOf(kind).includes("watch")) return {};
  const watch = (action: string) => ({
    get: {
      ...operation({ verb: "list", kind, schemas, schema: schemas.add(WatchEvent) }),
      "x-kubernetes-action": action,
    },
  });
  const scope = kind.namespaced ? "/namespaces/{namespace}" : "";
  const collection = `${root}/watch${scope}/${kind.plural}`;
  if (!kind.namespaced)
    return {
      [collection]: watch("watchlist"),
      [`${collection}/{name}`]: { ...watch("watch"), parameters: [pathParameter("name")] },
    };
  const namespace = pathParameter("namespace");
  return {
    [`${root}/watch/${kind.plural}`]: watch("watchlist"),
    [collection]: { ...watch("watchlist"), parameters: [namespace] },
    [`${collection}/{name}`]: { ...watch("watch"), parameters: [pathParameter("name"), namespace] },
  };
}

function subresourceOperations(kinds: KindRegistry, sub: ApiSubresource, schemas: SchemaCollection): JsonSchema {
  const apiVersion = apiVersionOf(sub.group, sub.version);
  const servedKind = kinds.byKind(apiVersion, sub.kind);
  const messageSchema = schemaOf(kinds, apiVersion, sub.kind);
  // Fall back to a generic object if the kind has no known schema, as with PodExecOptions.
  const schema = servedKind
    ? schemas.addKind(servedKind)
    : messageSchema
      ? schemas.add(messageSchema, [{ group: sub.group, version: sub.version, kind: sub.kind }])
      : { type: "object" };
  // A subresource whose kind ends in "Options", such as pods/exec, has the action "connect" for every HTTP method.
  const connectAction = sub.kind.endsWith("Options") ? { "x-kubernetes-action": "connect" } : {};
  return Object.fromEntries(
    sub.verbs.map((verb) => [
      methodOf(verb),
      { ...operation({ verb, kind: servedKind ?? sub, schemas, schema }), ...connectAction },
    ]),
  );
}

function methodOf(verb: string): string {
  if (verb === "list") return "get";
  if (verb === "create") return "post";
  if (verb === "update") return "put";
  return verb === "deletecollection" ? "delete" : verb;
}
