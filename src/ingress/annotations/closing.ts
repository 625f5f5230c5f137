import type { HttpFilter } from "../http_state.ts";
import type { AnnotationContext } from "./context.ts";
import type { Annotations } from "./reader.ts";

/** Responds 503 to every request. */
export const closed: HttpFilter = {
  type: "answer",
  status: 503,
  body: "Service Unavailable\n",
  contentType: "text/plain",
};

/** Reports the annotations that have no effect. Call it after every parser has run. If it returns true, no route of the Ingress may be served. */
export function mustClose(given: Annotations, { report }: AnnotationContext): boolean {
  const { ignored, missingGuards } = given.rest();
  if (ignored.length > 0) report("AnnotationIgnored", `not known here, and served without: ${ignored.join(", ")}`);
  if (missingGuards.length === 0) return false;
  report("NotServed", `nothing is served, for what keeps people out is not known here: ${missingGuards.join(", ")}`);
  return true;
}
