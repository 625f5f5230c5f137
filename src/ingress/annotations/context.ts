import type { ConfigMap } from "../../kinds/core/config_map.ts";
import type { Secret } from "../../kinds/core/secret.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import type { TraefikObject } from "../../kinds/traefik/objects.ts";
import type { Report } from "../report.ts";
import type { SecretUse } from "../secret_uses.ts";
import type { ServiceObjects } from "../service_backends.ts";

/** The inputs of an annotation parser, besides the annotations. */
export interface AnnotationContext {
  readonly ingress: Observed<Ingress>;
  readonly objects: ServiceObjects & {
    secret(namespace: string, name: string, use: SecretUse): Observed<Secret> | undefined;
    configMap?(namespace: string, name: string): Observed<ConfigMap> | undefined;
    middlewares?(namespace: string): readonly Observed<TraefikObject>[];
    isFork?(namespace: string): boolean;
  };
  /** Raises a warning event on the Ingress. */
  readonly report: Report;
}
