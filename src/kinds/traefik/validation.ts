/** Validates objects under the built-in definitions. Under Traefik's own, its schemas apply instead. */
import { fieldOf, listAt } from "../../lib/record.ts";
import type { KubeObject } from "../kind.ts";
import { sameValue } from "../machinery/equality.ts";
import { type FieldError, invalidField } from "../meta/status_error.ts";
import { readRoutes } from "./ingress_route.ts";
import { readMiddleware } from "./middleware.ts";
import { middlewareKind } from "./objects.ts";
import { malformed, type SpecProblem } from "./spec_problem.ts";

function problemsOf(kind: string, object: KubeObject): SpecProblem[] {
  const spec = fieldOf(object, "spec");
  const results: readonly object[] =
    kind === middlewareKind.kind
      ? [readMiddleware(spec)]
      : listAt(spec, "routes").length === 0
        ? [malformed("routes is missing")]
        : readRoutes(spec, object.metadata?.namespace ?? "");
  return results.filter((result): result is SpecProblem => "problem" in result);
}

/** An unchanged spec is accepted, so that an object that was stored under other definitions can still be updated. */
export function validateTraefikObject(kind: string, object: KubeObject, old: unknown): FieldError[] {
  if (old !== undefined && sameValue(fieldOf(object, "spec"), fieldOf(old, "spec"))) return [];
  return problemsOf(kind, object).flatMap(({ problem, isMalformed }) =>
    isMalformed ? invalidField("spec", problem) : [],
  );
}

/** What Traefik supports and Wherry lacks is not rejected, because Traefik may be installed next. */
export function traefikWarnings(kind: string, object: KubeObject): string[] {
  const routes = kind === middlewareKind.kind ? "routes that use it" : "that route";
  return problemsOf(kind, object).map(({ problem }) => `${problem}, so Wherry returns 503 for ${routes}`);
}
