import type { Secret } from "../../kinds/core/secret.ts";
import type { KubeObject, Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import type { IngressClass } from "../../kinds/networking/ingress_class.ts";
import type { TraefikObject } from "../../kinds/traefik/objects.ts";
import type { IngressObjects } from "../ingress_routes.ts";
import { clusterOf, stored } from "../objects.test_support.ts";
import { ingressesOfRoutes } from "./ingress_routes.ts";

/** Like `clusterOf`, for objects of several kinds. Their namespace defaults to "shop". */
export function clusterWith(objects: readonly { readonly kind?: string | undefined }[]): IngressObjects {
  const ofKind = <T extends KubeObject>(kind: string): Observed<T>[] =>
    objects.filter((one) => one.kind === kind).map((one) => stored(one as T));
  const classes = ofKind<IngressClass>("IngressClass");
  const middlewares = ofKind<TraefikObject>("Middleware");
  const routes = ingressesOfRoutes(ofKind<TraefikObject>("IngressRoute"), classes, () => undefined);
  return {
    ...clusterOf([...ofKind<Ingress>("Ingress"), ...routes], { classes, secrets: ofKind<Secret>("Secret") }),
    middlewares: (namespace) => middlewares.filter(({ metadata }) => metadata.namespace === namespace),
  };
}
