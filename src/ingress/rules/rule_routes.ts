/** Computes the filters and backends of one rule on one listener. Filters are in the order of nginx's phases. */

import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import { consoleBackend, consoleHosts } from "../../wherry_api/networking/console_ingress.ts";
import { httpsRedirectOf, isHttpsOnly } from "../../wherry_api/networking/https_redirect.ts";
import { type BalancingSettings, balancingForRule } from "../annotations/balancing.ts";
import { closedRouteFilter } from "../annotations/closing.ts";
import { redirectFilter } from "../annotations/redirects.ts";
import { headerFilters, rewriteFilter } from "../annotations/rewrites.ts";
import { traefikBackendOverrides } from "../annotations/traefik_services.ts";
import { backendProtocolAndTls } from "../annotations/upstream.ts";
import { apiServerBackend } from "../console_routes.ts";
import type { HttpBackend, HttpFilter, HttpRoute } from "../http_state.ts";
import { isChallengePath } from "../managed_tls.ts";
import type { HostOwners } from "../owners/host_owners.ts";
import { isGuard } from "../route_guards.ts";
import { findServicePort } from "../service_backends.ts";
import type { Canaries } from "./canaries.ts";
import type { ParsedIngress, Rule } from "./parsed_ingress.ts";

/** A route without its key and its path. */
export type RouteAction = Omit<HttpRoute, "key" | "path">;

export interface ListenerContext {
  readonly isSecure: boolean;
  hasCertificate(host: string): boolean;
  readonly owners: HostOwners;
  readonly canaries: Canaries;
}

const httpsRedirect = { type: "redirect", scheme: "https", status: 308 } satisfies HttpFilter;
/** Browsers keep a permanent redirect without a limit, but a rollback can remove the domain that an app's leads to. */
const noStore = {
  type: "responseHeaders",
  change: { set: [{ name: "cache-control", value: "no-store" }] },
} satisfies HttpFilter;
/** Responds to every request with 503. A route is "closed" in this way if its access control cannot be enforced. */
const rejectAllAction: RouteAction = { filters: [closedRouteFilter], backends: [] };

export function ruleAction(parsed: ParsedIngress, rule: Rule, listener: ListenerContext): RouteAction {
  const { isClosed, services, filters: middlewares = [] } = rule.router ?? {};
  const { cors, redirects, rewrites, upstream } = parsed.settings;
  // A rule that always redirects needs no router.
  if (parsed.rejectsAllRequests || (isClosed && !redirects.allRequests)) return rejectAllAction;
  // A default backend also receives requests for unknown hosts. As in ingress-nginx, those requests are not rewritten.
  const isCatchAll = rule.type === "Default" && !parsed.hosts.includes(rule.host);
  const rewrite = isCatchAll ? undefined : rewriteFilter(rewrites, rule.variables);
  // The CORS filter runs before access control, because a preflight request carries no credentials.
  const corsFilters = cors === undefined ? [] : [cors];
  const redirect =
    (redirects.allRequests && redirectFilter(redirects.allRequests, rule.variables, redirects.isRelative)) ??
    (rewrite?.type === "nginxRedirect" ? rewrite : needsHttps(parsed, rule, listener) ? httpsRedirect : undefined);
  // The limits also apply to a redirect, because nginx checks the size of the body before it redirects.
  if (redirect !== undefined) {
    const isOfApp = redirects.allRequests && parsed.ingress.metadata.labels?.[composeProjectLabel] !== undefined;
    const { filters = [] } = redirectAction(
      parsed,
      [...corsFilters, ...(isOfApp ? [noStore] : []), redirect],
      listener,
    );
    return { filters: [...filters, ...middlewares.filter(isGuard)], backends: [], ...upstream.limits };
  }

  const { balancing } = parsed.settings;
  const backends = services?.map(({ name, port, weight, scheme }) => {
    const backend = { service: { name, port: typeof port === "number" ? { number: port } : { name: port } } };
    return {
      ...backendOf(parsed, { ...rule, backend }, parsed, balancing, listener),
      weight,
      ...(scheme && { protocol: scheme }),
    };
  }) ?? [backendOf(parsed, rule, parsed, balancing, listener)];
  if (backends.some(({ filters }) => filters?.includes(closedRouteFilter))) return rejectAllAction;
  // A middleware's own redirect keeps its status, unless a password would be asked for before it.
  const hasRedirect =
    parsed.accessControlFilters.length === 0 && middlewares.some(({ type }) => type === "redirectScheme");
  const upgradesVisitors =
    !listener.isSecure &&
    !hasRedirect &&
    !isChallengePath(rule.path) &&
    ownChoice(parsed, rule) &&
    (listener.hasCertificate(rule.host) || isHttpsOnly(parsed.ingress.metadata.annotations, rule.host));
  const earlyFilters = upgradesVisitors ? [...corsFilters, { ...httpsRedirect, onlyIfPlainHttp: true }] : corsFilters;
  const filters = [
    ...withAccessControl(accessControlFor(parsed, rule, listener), earlyFilters, listener),
    ...middlewares,
    ...(rewrite === undefined ? [] : [rewrite]),
    ...headerFilters(rewrites, rule.variables, rewrite !== undefined),
  ];
  return {
    ...(filters.length === 0 ? {} : { filters }),
    backends: [...backends, ...canaryBackends(parsed, rule, listener)],
    ...upstream.limits,
  };
}

/**
 * Builds the action for a route that redirects. The route has no backend to protect, but it keeps its access-control
 * filters, because the proxy also applies them to ambiguous paths that match other routes.
 *
 * For example, suppose that this route is "/admin". A request for "/admin/../x" is normalized to "/x" and goes to
 * another route. That route's backend may still treat the path as being under "/admin", so the request must pass the
 * access control of both routes.
 */
export function redirectAction(parsed: ParsedIngress, filters: HttpFilter[], listener: ListenerContext): RouteAction {
  if (parsed.rejectsAllRequests) return rejectAllAction;
  const isSchemeAllowed = listener.isSecure || parsed.schemes.http;
  return {
    filters: withAccessControl(parsed.accessControlFilters, isSchemeAllowed ? filters : [httpsRedirect], listener),
    backends: [],
  };
}

/**
 * Returns the rule's access-control filters. As in ingress-nginx, a rule for ACME challenges needs no authentication.
 */
function accessControlFor(
  { accessControlFilters }: ParsedIngress,
  rule: Rule,
  { isSecure }: ListenerContext,
): readonly HttpFilter[] {
  if (!isChallengePath(rule.path)) return accessControlFilters;
  const skippedTypes = ["basicAuth", "forwardAuth", "satisfyAny", ...(isSecure ? [] : ["clientCertificate"])];
  return accessControlFilters.filter(({ type }) => !skippedTypes.includes(type));
}

/**
 * Combines `filters` with the access-control filters in nginx's order: client certificates first, then CORS and
 * redirects, then other access control.
 */
function withAccessControl(
  accessControlFilters: readonly HttpFilter[],
  filters: HttpFilter[],
  { isSecure }: ListenerContext,
): HttpFilter[] {
  const comesFirst = ({ type }: HttpFilter) => isSecure && type === "clientCertificate";
  return [
    ...accessControlFilters.filter(comesFirst),
    ...filters,
    ...accessControlFilters.filter((filter) => !comesFirst(filter)),
  ];
}

/** What wherry.io/https-redirect says. Its route keeps the backend, for visitors who come through a CDN. */
const ownChoice = ({ settings, ingress }: ParsedIngress, { host }: Rule) =>
  settings.redirects.isHttpsExplicit ? undefined : httpsRedirectOf(ingress.metadata.annotations, host);

function needsHttps(parsed: ParsedIngress, rule: Rule, listener: ListenerContext): boolean {
  const { settings, schemes } = parsed;
  const { host, path } = rule;
  if (listener.isSecure) return false;
  if (!schemes.http) return true;
  if (isChallengePath(path) || ownChoice(parsed, rule) !== undefined) return false;
  const { https } = settings.redirects;
  return https === "always" || (https === "withTls" && listener.hasCertificate(host));
}

function canaryBackends(main: ParsedIngress, rule: Rule, listener: ListenerContext): HttpBackend[] {
  const canary = listener.canaries.findForRule(main, rule);
  if (canary === undefined) return [];
  const canaryBalancing = canary.parsed.settings.balancing;
  const balancing = canary.isSticky ? { ...canaryBalancing, cookie: main.settings.balancing.cookie } : canaryBalancing;
  const backend = backendOf(canary.parsed, canary.ingressRule, main, balancing, listener);
  return backend.filters?.includes(closedRouteFilter) ? [] : [{ ...backend, weight: 0, canary: canary.rule }];
}

/**
 * Builds a rule's backend. `owner` is the Ingress that contains the rule, and `main` is the Ingress whose backend
 * protocol applies. They are the same Ingress, unless `owner` is a canary of `main`.
 */
function backendOf(
  owner: ParsedIngress,
  { host, backend: { service, resource }, variables }: Rule,
  main: ParsedIngress,
  balancing: BalancingSettings,
  { isSecure }: ListenerContext,
): HttpBackend {
  if (resource?.kind === consoleBackend.kind && consoleHosts(owner.ingress).includes(host))
    return apiServerBackend(owner);
  const { namespace } = variables;
  const commonFields = {
    weight: 1,
    ...backendProtocolAndTls(main.settings.upstream, variables, isSecure),
    ...balancingForRule(balancing, variables),
  };
  if (service === undefined) {
    owner.report("BackendUnknown", `a backend of kind ${resource?.kind} is not supported; use a Service`);
    return { ...commonFields, key: `${namespace}/${resource?.name}`, endpoints: [] };
  }
  const port = service.port?.name || service.port?.number || 0;
  const key = `${namespace}/${service.name}:${port}`;
  const found = findServicePort(owner.objects, namespace, service.name, port);
  if (!("problem" in found)) return { ...commonFields, key, ...found.target, ...traefikBackendOverrides(found, owner) };
  owner.report("BackendMissing", found.problem);
  return { ...commonFields, key, endpoints: [] };
}
