/** The input and output of the checks that clients can reach an app's pods. */
import type { Event } from "../../kinds/core/event_versions.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Service } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import type { Cause } from "./diagnosis.ts";
import type { ClosedRoute, Named, PodPort } from "./observation.ts";

type Labels = Readonly<Record<string, string>>;

/** What is known about the routes to pods, apart from the Services and Ingresses themselves. */
export interface RouteChecks {
  /** Only the events of Ingresses are needed. */
  readonly events?: readonly Observed<Event>[] | undefined;
  /** The Secrets of the type kubernetes.io/tls. Undefined if the user may not list them. */
  readonly tlsSecrets?: readonly Named[] | undefined;
  readonly closedPorts?: readonly PodPort[] | undefined;
  readonly closedRoutes?: readonly ClosedRoute[] | undefined;
}

export interface Reachability extends RouteChecks {
  readonly nowMs: number;
  /** The workload's name, and the labels of its pod template. */
  readonly workload: { readonly name: string; readonly labels: Labels } | undefined;
  readonly pods: readonly Observed<Pod>[];
  /** See `servicesOfApp`. */
  readonly services: readonly Observed<Service>[];
  /** The Ingresses that route to `services`. */
  readonly ingresses?: readonly Observed<Ingress>[] | undefined;
}

export interface Problem {
  readonly cause: Cause;
  /** "starting" means that the problem is normal for an object that was just created. */
  readonly impact: "down" | "degraded" | "starting";
}
