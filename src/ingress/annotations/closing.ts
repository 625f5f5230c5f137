import { routeKindOf } from "../../wherry_api/networking/ingress_route.ts";
import type { HttpFilter } from "../http_state.ts";
import type { AnnotationContext } from "./context.ts";
import { type Annotations, waiverAnnotation } from "./reader.ts";

/**
 * A filter that responds with 503 to every request. It makes a route fail closed if the route's access control cannot
 * be enforced. Such a route is called "closed".
 */
export const closedRouteFilter: HttpFilter = {
  type: "answer",
  status: 503,
  body: "Service Unavailable\n",
  contentType: "text/plain",
};

/** The event reason for a closed route. `wherry doctor` lists these routes. */
export const closedRouteEventReason = "NotServed";

/**
 * Reports the annotations that have no effect, and returns true if the Ingress must return 503 because its access
 * control cannot be enforced. Call this after every parser has run. If `annotations` belong to a backend Service, pass
 * its name as `serviceName`.
 */
export function reportUnappliedAnnotations(
  annotations: Annotations,
  { ingress, report }: AnnotationContext,
  serviceName?: string,
): boolean {
  const waiver = ingress.metadata.annotations?.[waiverAnnotation] ?? "";
  const { ignored, unenforcedAccessRules, waived } = annotations.summarizeUnapplied(waiver);
  const where = serviceName === undefined ? "" : ` on Service "${serviceName}"`;
  if (ignored.length > 0) report("AnnotationIgnored", `annotations${where} that have no effect: ${ignored.join(", ")}`);
  if (waived.length > 0)
    report("AccessControlWaived", `as ${waiverAnnotation} asks, not enforced${where}: ${waived.join(", ")}`);
  if (unenforcedAccessRules.length === 0) return false;
  const keys = [...new Set([...waived, ...unenforcedAccessRules].map((entry) => entry.split(" ")[0]))];
  const subject =
    serviceName === undefined ? `this ${routeKindOf(ingress)} returns` : `requests for Service "${serviceName}" return`;
  const advice = `Fix or replace the annotation. To serve without it, annotate the ${routeKindOf(ingress)} with ${waiverAnnotation}=${keys.join(",")}`;
  report(
    closedRouteEventReason,
    `${subject} 503 because access control${where} cannot be enforced: ${unenforcedAccessRules.join(", ")}`,
    undefined,
    { advice },
  );
  return true;
}
