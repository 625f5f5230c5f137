/** The API of one Kubernetes release, read from the source of its Go modules. Nothing is compiled. */
import { parse } from "yaml";
import { z } from "zod";
import { openModule } from "./go.ts";
import { type GoApi, loadGoApi } from "./go_api.ts";

/** The release of k8s.io/api and client-go that Wherry is generated from and tested against. */
export const pinnedRelease = "v0.37.3";

const Property = z.looseObject({
  description: z.string().optional(),
  type: z.string().optional(),
  format: z.string().optional(),
  $ref: z.string().optional(),
  get items() {
    return Property.optional();
  },
  get additionalProperties() {
    return Property.optional();
  },
  "x-kubernetes-list-type": z.string().optional(),
  "x-kubernetes-list-map-keys": z.array(z.string()).optional(),
  "x-kubernetes-map-type": z.string().optional(),
  "x-kubernetes-patch-merge-key": z.string().optional(),
  "x-kubernetes-patch-strategy": z.string().optional(),
});
export type Property = z.infer<typeof Property>;

const Definition = z.looseObject({
  description: z.string().optional(),
  properties: z.record(z.string(), Property).optional(),
  required: z.array(z.string()).optional(),
  "x-kubernetes-map-type": z.string().optional(),
});
export type Definition = z.infer<typeof Definition>;

const Swagger = z.object({
  definitions: z.record(z.string(), Definition),
  paths: z.record(z.string(), z.record(z.string(), z.unknown())),
});
const Operation = z.object({
  "x-kubernetes-action": z.string(),
  "x-kubernetes-group-version-kind": z.object({ group: z.string(), version: z.string(), kind: z.string() }),
});
const GateState = z.object({ default: z.boolean(), preRelease: z.string(), version: z.string() });
const Gates = z.array(z.object({ name: z.string(), versionedSpecs: z.array(GateState) }));
export type GateState = z.infer<typeof GateState>;

export interface Route {
  readonly path: string;
  readonly method: string;
  /** "post", "list", "connect", ... */
  readonly action: string;
  /** The kind that is sent or returned. Its group can differ from the path's, as for a Scale. */
  readonly group: string;
  readonly version: string;
  readonly kind: string;
}

export interface Published extends GoApi {
  readonly definitions: Readonly<Record<string, Definition>>;
  readonly routes: readonly Route[];
  /** The state of each feature gate in this release. */
  readonly gates: ReadonlyMap<string, GateState>;
  /** The allowed values, by definition and field. */
  readonly enums: Readonly<Record<string, Record<string, string[]>>>;
}

/** Definitions that are scalars in Wherry's descriptors. */
export const scalarDefinitions: Readonly<Record<string, string>> = {
  "io.k8s.apimachinery.pkg.api.resource.Quantity": "quantity",
  "io.k8s.apimachinery.pkg.util.intstr.IntOrString": "intOrString",
  "io.k8s.apimachinery.pkg.apis.meta.v1.Time": "time",
  "io.k8s.apimachinery.pkg.apis.meta.v1.MicroTime": "microTime",
  "io.k8s.apimachinery.pkg.apis.meta.v1.Duration": "duration",
  "io.k8s.apimachinery.pkg.apis.meta.v1.FieldsV1": "fieldsV1",
  "io.k8s.apimachinery.pkg.runtime.RawExtension": "any",
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSON": "json",
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSONSchemaPropsOrArray": "json",
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSONSchemaPropsOrBool": "json",
  "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSONSchemaPropsOrStringArray": "json",
};

/** Fetches about 30 MB into Go's module cache at the first call. */
export function loadPublished(api = loadGoApi(pinnedRelease)): Published {
  const { read } = openModule("k8s.io/kubernetes", api.release.replace(/^v0/, "v1"));
  const { definitions, paths } = Swagger.parse(JSON.parse(read("api/openapi-spec/swagger.json")));
  const routes = Object.entries(paths).flatMap(([path, operations]) =>
    Object.entries(operations).flatMap(([method, operation]) => {
      const { data } = Operation.safeParse(operation);
      if (data === undefined) return [];
      return [{ path, method, action: data["x-kubernetes-action"], ...data["x-kubernetes-group-version-kind"] }];
    }),
  );
  const gates = Gates.parse(parse(read("test/compatibility_lifecycle/reference/versioned_feature_list.yaml")));
  return {
    ...api,
    definitions,
    routes,
    gates: new Map(gates.flatMap(({ name, versionedSpecs }) => versionedSpecs.slice(-1).map((last) => [name, last]))),
    enums: parseEnums(read("pkg/generated/openapi/zz_generated.openapi.go")),
  };
}

/** Only the generated Go has the enums, because the published OpenAPI files are written without them. */
function parseEnums(source: string): Published["enums"] {
  const enums: Record<string, Record<string, string[]>> = {};
  for (const [, name = "", body = ""] of source.matchAll(
    /^func schema_(k8sio_api_\w+|pkg_apis_apiextensions_\w+)\((.*?)^\}/gms,
  ))
    for (const [, field = "", schema = ""] of body.matchAll(/^\t{5}"(\w+)": \{\n(.*?)^\t{5}\},/gms)) {
      const values = /Enum: +\[\]interface\{\}\{(.*)\},/.exec(schema)?.[1];
      if (values === undefined) continue;
      const path = name.replace(/^k8sio_/, "").replace(/^pkg_/, "apiextensions-apiserver_pkg_");
      const definition = `io.k8s.${path.replaceAll("_", ".")}`;
      enums[definition] = { ...enums[definition], [field]: z.array(z.string()).parse(JSON.parse(`[${values}]`)) };
    }
  return enums;
}
