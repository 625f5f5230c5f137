import type { Secret } from "../../kinds/core/secret.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import type { Report } from "../report.ts";
import type { ServiceObjects } from "../service_backends.ts";

/** What an annotation parser needs besides the annotations. */
export interface AnnotationContext {
  readonly ingress: Observed<Ingress>;
  readonly objects: ServiceObjects & { secret(namespace: string, name: string): Observed<Secret> | undefined };
  /** Raises a warning event on the Ingress. */
  readonly report: Report;
}
