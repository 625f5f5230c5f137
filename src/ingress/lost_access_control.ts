/** Finds the protections that end when another controller takes over an Ingress. */

import type { Observed } from "../kinds/kind.ts";
import type { Ingress } from "../kinds/networking/ingress.ts";
import type { IngressClass } from "../kinds/networking/ingress_class.ts";
import { traefikController } from "../kinds/traefik/objects.ts";
import { routeKindOf } from "../wherry_api/networking/ingress_route.ts";
import { middlewaresAnnotation, routersAnnotation } from "../wherry_api/networking/routers.ts";
import { classify } from "./annotations/catalog.ts";
import { classNameOf, createServingCheck, isDefault, traefikPrefix } from "./ingress_classes.ts";

const nginxController = "k8s.io/ingress-nginx";
/** The annotations that turn a protection on, as opposed to its options. */
const protections = /\/(auth-(type|url|tls-secret)|\w+list-source-range|limit-(rps|rpm|connections))$/;

/** Returns the problem if Traefik or ingress-nginx serves the Ingress, and ignores access control that it asks for. */
export function lostAccessControl(
  ingress: Observed<Ingress>,
  classes: readonly Observed<IngressClass>[],
): string | undefined {
  const className = classNameOf(ingress);
  const taker = classes.find(
    (one) =>
      [traefikController, nginxController].includes(one.spec.controller ?? "") &&
      (className === undefined ? isDefault(one) : one.metadata.name === className),
  );
  if (taker === undefined || routeKindOf(ingress) !== "Ingress" || createServingCheck(classes)(ingress) !== undefined)
    return undefined;
  const isTraefik = taker.spec.controller === traefikController;
  const lost = Object.entries(ingress.metadata.annotations ?? {}).flatMap(([key, value]) => {
    const isEnforcedByWherry = protections.test(key) && classify(key)?.implemented === true;
    const isLost = isTraefik
      ? isEnforcedByWherry || key === routersAnnotation
      : key === middlewaresAnnotation || (isEnforcedByWherry && key.startsWith(traefikPrefix));
    return isLost && value.trim() !== "" ? key : [];
  });
  if (lost.length === 0) return undefined;
  const controller = isTraefik ? "Traefik" : "ingress-nginx";
  return `${controller} serves it now, through the IngressClass "${taker.metadata.name}", and does not enforce ${lost.join(", ")}. Set ingressClassName to "wherry", or protect it with ${controller}'s own settings`;
}
