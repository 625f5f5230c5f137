/** Decides what to check for each Ingress. */

import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import type { IngressClass } from "../../kinds/networking/ingress_class.ts";
import { tooManyRoutesReason } from "../../wherry_api/networking/host_record.ts";
import { routeKindOf } from "../../wherry_api/networking/ingress_route.ts";
import { closedRouteEventReason } from "../annotations/closing.ts";
import { unknownClassProblem } from "../ingress_classes.ts";
import type { IngressFinding, IngressRoutes } from "../ingress_routes.ts";
import { effectiveTlsOf, isChallengePath } from "../managed_tls.ts";
import { namespaceOfRoute } from "../owners/host_owners.ts";
import { ingressKeyOf } from "../owners/namespace_limits.ts";
import {
  backendProblem,
  type CheckTarget,
  type Domain,
  type Finding,
  maxTargetsPerRoute,
  notChecked,
  notServed,
  type PlacedRoute,
  refusedFinding,
  routeRefOf,
  routesTo,
  type ServiceLookup,
  targetFor,
} from "./target.ts";

export interface IngressCheckInput {
  /** All Ingresses, including those that Wherry does not serve. */
  readonly ingresses: readonly Observed<Ingress>[];
  readonly classes: readonly Observed<IngressClass>[];
  readonly translated: IngressRoutes;
  readonly routes: ReadonlyMap<string, readonly PlacedRoute[]>;
  readonly service: ServiceLookup;
}

interface Rule {
  readonly domain: Domain;
  readonly port: string | number;
  /** All paths of the host that lead to this backend. */
  readonly paths?: readonly string[];
}

export function ingressTargets(input: IngressCheckInput): CheckTarget[] {
  const unserved = input.ingresses.flatMap((ingress) => {
    const problem = unknownClassProblem(ingress, input.classes);
    if (problem === undefined) return [];
    return rulesOf(ingress).map(({ domain }) => withoutRequest(domain, notServed(domain, "unknownClass", problem)));
  });
  const findings = Map.groupBy(input.translated.findings, ({ ingress }) => ingress.metadata.uid);
  const routesByHost = Map.groupBy(
    [...input.routes.values()].flat(),
    ({ host, route }) => `${namespaceOfRoute(route)} ${host}`,
  );
  const served = input.translated.served.flatMap((ingress) =>
    rulesOf(ingress).map((rule) => {
      const hostRoutes = routesByHost.get(`${ingress.metadata.namespace} ${rule.domain.host}`) ?? [];
      return servedTarget(ingress, rule, hostRoutes, findings.get(ingress.metadata.uid) ?? [], input.service);
    }),
  );
  return [...served, ...unserved];
}

const withoutRequest = (domain: Domain, outcome: Finding): CheckTarget => ({ domain, listeners: [], outcome });

/** One rule for each host and backend. The default backend counts only where it gets all requests. */
function rulesOf(ingress: Observed<Ingress>): Rule[] {
  const { rules = [], defaultBackend } = ingress.spec;
  const route = routeRefOf(routeKindOf(ingress), ingress);
  const all = (rules.length === 0 ? [{ host: "", http: undefined }] : rules).flatMap(({ host = "", http }) =>
    (http?.paths ?? [{ path: "/", backend: defaultBackend }]).flatMap(({ path, backend }): Rule[] => {
      if (backend?.service === undefined || isChallengePath(path || "/")) return [];
      const { name, port } = backend.service;
      const service = { namespace: route.namespace, name };
      return [
        {
          domain: { route, host: host.toLowerCase(), path: path || "/", service },
          port: port?.name || port?.number || 0,
        },
      ];
    }),
  );
  const byBackend = Map.groupBy(all, ({ domain, port }) => `${domain.host} ${domain.service?.name}:${port}`);
  return [...byBackend.values()].slice(0, maxTargetsPerRoute).flatMap((same) => {
    const [shortest] = same.sort((a, b) => a.domain.path.length - b.domain.path.length);
    return shortest === undefined ? [] : { ...shortest, paths: same.map(({ domain }) => domain.path) };
  });
}

/** `hostRoutes` are the namespace's routes on the rule's host, because another of its Ingresses may serve the rule. */
function servedTarget(
  ingress: Observed<Ingress>,
  { domain, port, paths = [] }: Rule,
  hostRoutes: readonly PlacedRoute[],
  findings: readonly IngressFinding[],
  service: ServiceLookup,
): CheckTarget {
  const isOwn = ({ route }: PlacedRoute) => route.key.startsWith(`${ingressKeyOf(ingress)}/`);
  const forwarding = routesTo(`${domain.route.namespace}/${domain.service?.name}:${port}`, hostRoutes);
  const candidates = forwarding.some(isOwn) ? forwarding.filter(isOwn) : forwarding;
  const hasTls = effectiveTlsOf(ingress).length > 0;
  const served = candidates.find(({ listener }) => listener.tls === hasTls) ?? candidates[0];
  // A router is closed on its own, so another path may still lead to the same backend.
  const hasClosedPath = hostRoutes.some((one) => isOwn(one) && isClosed(one) && paths.includes(one.route.path.value));
  if (served === undefined || hasClosedPath)
    return withoutRequest(domain, whyNotForwarded(domain, hostRoutes.filter(isOwn), findings));
  const problem = backendProblem(domain, port, service);
  if (problem !== undefined) return withoutRequest(domain, problem);
  // A visitor who types the domain starts with HTTP.
  const plain = served.listener.tls ? hostRoutes.find(({ listener }) => listener.port === 80) : undefined;
  return targetFor(domain, ingress, served, [served.listener, ...(plain ? [plain.listener] : [])], service);
}

const isClosed = ({ route }: PlacedRoute) =>
  route.filters?.some((filter) => filter.type === "answer" && filter.status >= 500) === true;

function whyNotForwarded(
  domain: Domain,
  ownRoutes: readonly PlacedRoute[],
  findings: readonly IngressFinding[],
): Finding {
  const { host, path } = domain;
  const refusal = findings.find(
    ({ reason, refused }) =>
      reason === tooManyRoutesReason ||
      (refused?.host === host && (refused.path ?? path) === path) ||
      (reason === "DefaultBackendTaken" && host === ""),
  );
  if (refusal !== undefined) return refusedFinding(domain, refusal.message, refusal.refused);
  if (!ownRoutes.some(isClosed)) return notChecked(domain, "it is a redirect or a canary");
  const closing = findings.find(({ reason }) => reason === closedRouteEventReason);
  return notServed(
    domain,
    "closed",
    closing?.message ?? `its Ingress returns 503: see the events of ${domain.route.name}`,
  );
}
