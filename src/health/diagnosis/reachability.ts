/** Types for the checks that determine whether clients can reach an app's pods. */

import type { Event } from "../../kinds/core/event_versions.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Service } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import type { DomainCheck, PortCheck } from "../../wherry_api/networking/checks.ts";
import type { Cause } from "./diagnosis.ts";
import type { ClosedRoute, NamedObject } from "./observation.ts";
import type { Terms } from "./terms.ts";

type Labels = Readonly<Record<string, string>>;

/** The additional data that reachability checks need, besides the Services and Ingresses. */
export interface ReachabilityEvidence {
  /** Only the events of Ingresses are needed. */
  readonly events?: readonly Observed<Event>[] | undefined;
  /** The Secrets of the type kubernetes.io/tls. Undefined if the user may not list them. */
  readonly tlsSecrets?: readonly NamedObject[] | undefined;
  /** For a single app, the checks of its namespace. A port or a domain without a check is no evidence. */
  readonly portChecks?: readonly PortCheck[] | undefined;
  readonly domainChecks?: readonly DomainCheck[] | undefined;
  /** The Ingresses that return 503 because their access control cannot be enforced. */
  readonly closedRoutes?: readonly ClosedRoute[] | undefined;
}

export interface ReachabilityInput extends ReachabilityEvidence {
  readonly nowMs: number;
  readonly terms: Terms;
  /** The workload's name, and the labels of its pod template. */
  readonly workload: { readonly name: string; readonly labels: Labels } | undefined;
  readonly pods: readonly Observed<Pod>[];
  /** The app's Services, as returned by `servicesOfApp`. */
  readonly services: readonly Observed<Service>[];
  /** The Ingresses that route to `services`. */
  readonly ingresses?: readonly Observed<Ingress>[] | undefined;
}

export interface ReachabilityProblem {
  readonly cause: Cause;
  /** "starting" means that the problem is normal for an object that was just created. */
  readonly impact: "down" | "degraded" | "starting";
  /** The failed check of a domain that shows the problem. */
  readonly check?: DomainCheck;
  /** The pods' port that is closed. */
  readonly closedPort?: number | undefined;
}
