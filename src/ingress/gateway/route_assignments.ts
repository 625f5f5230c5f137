/** Assigns each route's rules to the listeners that the route is attached to, and computes the routes' statuses. */

import type { Gateway } from "../../kinds/gateway/gateway.ts";
import type { ParentRef, Route } from "../../kinds/gateway/route.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { hostTakenReason } from "../../wherry_api/networking/host_record.ts";
import type { HttpBackend, HttpFilter, HttpRoute } from "../http_state.ts";
import { isChallengePath } from "../managed_tls.ts";
import type { HostOwners } from "../owners/host_owners.ts";
import { hasLiteralFirstSegment, pseudoHostForPath } from "../owners/hostless_paths.ts";
import { sourceKeyOf } from "../owners/namespace_limits.ts";
import type { RefusedRule } from "../report.ts";
import { type AttachedRoute, coversHost } from "./attachment.ts";
import { BackendTlsPolicies, type PolicyTarget } from "./backend_tls.ts";
import {
  falseCondition,
  type GatewayCondition,
  type GatewayObjects,
  trueCondition,
  withAppendedMessage,
} from "./gateway_objects.ts";
import type { ResolvedListener } from "./listeners.ts";
import { bySpecificity, type ListenerRoute, type ListenerStreamRoute } from "./port_table.ts";
import { grpcRules, httpRules, type ParsedRules, streamRules } from "./rules.ts";

export interface RouteReport {
  readonly kind: AttachedRoute["kind"];
  readonly route: Observed<Route<unknown>>;
  /** The status for each parent. Only the Gateways that Wherry serves, and their ListenerSets, are included. */
  readonly parents: readonly {
    readonly parentRef: DeepReadonly<ParentRef>;
    readonly conditions: readonly GatewayCondition[];
  }[];
  readonly takenHosts?: readonly TakenHost[];
}

/** A host or a path that belongs to another namespace. */
type TakenHost = RefusedRule & { readonly message: string };

type Parent = AttachedRoute["parents"][number];

/**
 * Collects the rules for each listener and host. Add routes in order of precedence, and add HTTPRoutes and GRPCRoutes
 * before TLSRoutes.
 */
export class RouteAssignments {
  readonly routes: ListenerRoute[] = [];
  readonly streams: ListenerStreamRoute[] = [];
  readonly policies: BackendTlsPolicies;
  readonly #routesByListener = new Map<ResolvedListener, Set<string>>();
  /** The hosts of HTTPRoutes and GRPCRoutes, as "<node port> <host>". */
  readonly #httpHosts = new Set<string>();
  /**
   * The UID of the TLS, TCP or UDP route that receives the traffic for each listener and hostname. The key is
   * "<listener ID> <hostname in the route's spec>".
   */
  readonly #streamOwners = new Map<string, string>();
  readonly #objects: GatewayObjects;
  readonly #owners: HostOwners;
  readonly #clientCertificates: ReadonlyMap<Observed<Gateway>, string>;

  /** `clientCertificates` has the ID of the certificate that each Gateway presents to backends. */
  constructor(objects: GatewayObjects, owners: HostOwners, clientCertificates: ReadonlyMap<Observed<Gateway>, string>) {
    this.#objects = objects;
    this.#owners = owners;
    this.#clientCertificates = clientCertificates;
    this.policies = new BackendTlsPolicies(objects);
  }

  attachedRouteCount(listener: ResolvedListener): number {
    return this.#routesByListener.get(listener)?.size ?? 0;
  }

  add(attached: AttachedRoute): RouteReport {
    const takenHosts: TakenHost[] = [];
    const parents = attached.parents.map((parent) => ({
      parentRef: parent.parentRef,
      conditions: this.#assignToParent(attached, parent, takenHosts),
    }));
    // Safe cast: the type of the rules does not matter for the status.
    return { kind: attached.kind, route: attached.route as Observed<Route<unknown>>, parents, takenHosts };
  }

  #assignToParent(
    attached: AttachedRoute,
    { listeners, accepted }: Parent,
    takenHosts: TakenHost[],
  ): GatewayCondition[] {
    const { namespace = "", uid } = attached.route.metadata;
    const declaredHosts = (attached.route.spec.hostnames ?? []).map((host) => host.toLowerCase()).sort(bySpecificity);
    const problems = listeners.length === 0 ? [...this.#parseRules(attached).problems] : [];
    let rejection: { readonly reason: string; readonly message: string } | undefined;
    const noteTaken = (claim: string) =>
      takenHosts.push({ ...this.#owners.refusedRule(claim), message: this.#owners.rejectionMessage(namespace, claim) });
    let isAssigned = false;
    let isShadowed = false;
    for (const { listener, hosts } of listeners) {
      const parsedRules = this.#parseRules(attached, listener);
      problems.push(...parsedRules.problems);
      for (const host of hosts) {
        const hostRejection = this.#hostRejection(attached, listener, host);
        rejection ??= hostRejection;
        if (hostRejection?.reason === hostTakenReason) noteTaken(host);
        if (hostRejection !== undefined) continue;
        const routes = parsedRules.routes.filter((route) => {
          const conflictingClaim = host === "" ? this.#conflictingPathClaim(namespace, listener, route) : undefined;
          if (conflictingClaim === undefined) return true;
          noteTaken(conflictingClaim);
          rejection ??= {
            reason: hostTakenReason,
            message: this.#owners.rejectionMessage(namespace, conflictingClaim),
          };
          return false;
        });
        if (routes.length === 0 && parsedRules.routes.length > 0) continue;
        const assignment = { listener, host, declaredHost: declaredHosts.find((name) => coversHost(name, host)) ?? "" };
        isAssigned = true;
        this.#routesByListener.set(
          listener,
          (this.#routesByListener.get(listener) ?? new Set<string>()).add(`${attached.kind} ${uid}`),
        );
        for (const route of routes) this.routes.push({ ...assignment, route });
        if (attached.kind === "HTTPRoute" || attached.kind === "GRPCRoute") {
          if (listener.isProgrammed && !listener.awaitsNodePort) this.#httpHosts.add(`${listener.proxyPort} ${host}`);
          continue;
        }
        const key = `${listener.id} ${assignment.declaredHost}`;
        if (!this.#streamOwners.has(key)) this.#streamOwners.set(key, uid);
        isShadowed ||= this.#streamOwners.get(key) !== uid;
        this.streams.push({
          ...assignment,
          namespace,
          source: sourceKeyOf(attached.kind, attached.route),
          backends: parsedRules.backends,
        });
      }
    }
    const findProblem = (type: string, status: string) =>
      problems.find((problem) => problem.type === type && problem.status === status);
    const rejectionCondition =
      rejection && (isAssigned ? trueCondition : falseCondition)("Accepted", rejection.reason, rejection.message);
    const acceptedOverride =
      accepted.status === "True"
        ? (findProblem("Accepted", "False") ?? rejectionCondition ?? findProblem("Accepted", "True"))
        : undefined;
    return [
      withAppendedMessage(
        acceptedOverride ?? accepted,
        isShadowed ? "an older route on the same listener gets the traffic" : undefined,
      ),
      findProblem("ResolvedRefs", "False") ?? trueCondition("ResolvedRefs"),
    ];
  }

  /**
   * Checks whether a rule without a host could match a path that belongs to another namespace. If so, returns the
   * pseudo-host under which that path is claimed. All hostless rules on a port share one URL space, in which a path
   * belongs to the first namespace that claims it (see owners/hostless_paths.ts).
   */
  #conflictingPathClaim(
    namespace: string,
    { gateway, proxyPort: port }: ResolvedListener,
    { path }: HttpRoute,
  ): string | undefined {
    // With an address pool, each Gateway has a dedicated address, so its paths cannot conflict with another Gateway's.
    if (this.#objects.hasAddressPool || port === undefined) return undefined;
    if (path.type !== "regex" && isChallengePath(path.value)) return undefined;
    const claim = pseudoHostForPath(path.value, port);
    const { uid } = gateway.metadata;
    if (!this.#owners.allows(namespace, claim, uid)) return claim;
    const mayMatchOtherPaths = path.type === "regex" && !hasLiteralFirstSegment(path.value);
    return mayMatchOtherPaths ? this.#owners.findOtherNamespacePath(namespace, port, uid) : undefined;
  }

  #hostRejection({ kind, route }: AttachedRoute, { id, proxyPort }: ResolvedListener, host: string) {
    const { namespace = "" } = route.metadata;
    if (!this.#owners.allows(namespace, host, id))
      return { reason: hostTakenReason, message: this.#owners.rejectionMessage(namespace, host) };
    if (kind !== "TLSRoute") return undefined;
    // Reject a TLSRoute if an Ingress or HTTP route already serves the host over HTTPS. The TLSRoute would bypass their
    // access control.
    const isServedOverHttps =
      this.#httpHosts.has(`${proxyPort} ${host}`) || (proxyPort === 443 && this.#objects.ingressTlsHosts?.has(host));
    if (!isServedOverHttps) return undefined;
    return {
      reason: "HostnameConflict",
      message: `an Ingress or an HTTP route serves ${host} with HTTPS on this port: use another host or port`,
    };
  }

  /** Parses the route's rules for a listener. Without a listener, only the `problems` of the result are meaningful. */
  #parseRules(attached: AttachedRoute, listener?: ResolvedListener): ParsedRules {
    const forwardsRawBytes = listener === undefined || listener.proxyPort === undefined || listener.isPassthrough;
    const tlsFor = (target: PolicyTarget) => {
      if (listener !== undefined) this.policies.recordUse(target, listener.gateway, !forwardsRawBytes);
      return forwardsRawBytes ? undefined : this.policies.tlsFor(target);
    };
    const parsedRules =
      attached.kind === "HTTPRoute"
        ? httpRules(attached.route, tlsFor, this.#objects)
        : attached.kind === "GRPCRoute"
          ? grpcRules(attached.route, tlsFor, this.#objects)
          : streamRules(attached.kind, attached.route, tlsFor, this.#objects);
    if (listener === undefined) return parsedRules;
    const { gateway, clientValidation } = listener;
    const certificate = this.#clientCertificates.get(gateway);
    const rulesWithClientCertificate =
      certificate === undefined ? parsedRules : withClientCertificate(parsedRules, certificate);
    if (clientValidation === undefined) return rulesWithClientCertificate;
    const routes = rulesWithClientCertificate.routes.map((route) => ({
      ...route,
      filters: [clientValidation, ...(route.filters ?? [])],
    }));
    return { ...rulesWithClientCertificate, routes };
  }
}

function withClientCertificate(parsedRules: ParsedRules, clientCertificate: string): ParsedRules {
  const mapFilters = ({ filters }: { readonly filters?: readonly HttpFilter[] }) =>
    filters && {
      filters: filters.map((filter) =>
        filter.type === "mirror" ? { ...filter, backend: mapBackend(filter.backend) } : filter,
      ),
    };
  const mapBackend = (backend: HttpBackend): HttpBackend => {
    const isSecure = backend.protocol === "https" || backend.protocol === "h2";
    return { ...backend, ...mapFilters(backend), ...(isSecure && { tls: { ...backend.tls, clientCertificate } }) };
  };
  const mapRoute = (route: HttpRoute): HttpRoute => ({
    ...route,
    ...mapFilters(route),
    backends: route.backends.map(mapBackend),
  });
  return { ...parsedRules, routes: parsedRules.routes.map(mapRoute), backends: parsedRules.backends.map(mapBackend) };
}
