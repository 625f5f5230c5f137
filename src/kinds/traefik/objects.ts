import type { CustomResourceDefinition } from "../apiextensions/definition_messages.ts";
import type { Kind, KubeObject, Observed } from "../kind.ts";
import { message } from "../schema.ts";

export const traefikGroup = "traefik.io";
export const traefikController = "traefik.io/ingress-controller";
/** Traefik applies these TLS options to every router that names none, so naming them changes nothing. */
export const defaultTlsOptions = /^default(@file)?$/;
const version = "v1alpha1";

/** The spec is unchecked, because the objects may have been stored under Traefik's own definitions. */
export interface TraefikObject extends KubeObject {
  spec?: Record<string, unknown>;
}

/** The API server takes the schema and the columns from the definition, which is built in or installed. */
const traefikKind = (kind: string): Kind<TraefikObject> => ({
  group: traefikGroup,
  version,
  apiVersion: `${traefikGroup}/${version}`,
  kind,
  singular: kind.toLowerCase(),
  plural: `${kind.toLowerCase()}s`,
  namespaced: true,
  schema: message(`${traefikGroup}.${version}.${kind}`, {}),
  columns: [],
});

export const ingressRouteKind = traefikKind("IngressRoute");
export const middlewareKind = traefikKind("Middleware");

/** The definitions that are served until Traefik's are installed. They keep every field, so Traefik loses none. */
export function traefikDefinitions(): Observed<CustomResourceDefinition>[] {
  return [ingressRouteKind, middlewareKind].map(({ kind, singular, plural }) => {
    const names = { kind, singular, plural, listKind: `${kind}List` };
    const spec = { type: "object", "x-kubernetes-preserve-unknown-fields": true };
    const schema = { openAPIV3Schema: { type: "object", required: ["spec"], properties: { spec } } };
    return {
      apiVersion: "apiextensions.k8s.io/v1",
      kind: "CustomResourceDefinition",
      metadata: { name: `${plural}.${traefikGroup}`, uid: "", resourceVersion: "", creationTimestamp: "" },
      spec: {
        group: traefikGroup,
        names,
        scope: "Namespaced",
        versions: [{ name: version, served: true, storage: true, schema }],
      },
      status: {
        acceptedNames: names,
        conditions: [{ type: "Established", status: "True" }],
        storedVersions: [version],
      },
    };
  });
}
