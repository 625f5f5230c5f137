/** Decides what to check for each route of the Gateway API. */

import type { BackendRef, ParentRef } from "../../kinds/gateway/route.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { listAt } from "../../lib/record.ts";
import { coversHost } from "../gateway/attachment.ts";
import type { GatewayObjects } from "../gateway/gateway_objects.ts";
import type { RouteReport } from "../gateway/route_assignments.ts";
import { sourceKeyOf } from "../owners/namespace_limits.ts";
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

export interface GatewayCheckInput extends Pick<GatewayObjects, "gateways" | "gatewayClasses"> {
  readonly reports: readonly RouteReport[];
  readonly routes: ReadonlyMap<string, readonly PlacedRoute[]>;
  readonly service: ServiceLookup;
}

export function gatewayTargets(input: GatewayCheckInput): CheckTarget[] {
  return input.reports.flatMap((report) => {
    const route = routeRefOf(report.kind, report.route);
    // Safe cast: the route's definition has validated its rules.
    const refs = (report.route.spec.rules ?? []).flatMap(
      (rule) => listAt(rule, "backendRefs") as readonly BackendRef[],
    );
    const backends = new Map(
      refs
        .filter(({ weight }) => weight !== 0)
        .map(({ namespace = route.namespace, name, port = 0 }) => [
          `${namespace}/${name}:${port}`,
          { service: { namespace, name }, port },
        ]),
    );
    const hosts = report.route.spec.hostnames?.length ? report.route.spec.hostnames : [""];
    return hosts
      .flatMap((host) => [...backends].map(([key, backend]) => ({ host: host.toLowerCase(), key, ...backend })))
      .slice(0, maxTargetsPerRoute)
      .map(({ host, service, ...backend }) => routeTarget(report, { route, host, path: "/", service }, backend, input));
  });
}

function routeTarget(
  report: RouteReport,
  domain: Domain,
  backend: { readonly key: string; readonly port: number },
  input: GatewayCheckInput,
): CheckTarget {
  const withoutRequest = (outcome: Finding): CheckTarget => ({ domain, listeners: [], outcome });
  const refusalText = (why: string) => `the ${report.kind} ${domain.route.name} is refused: ${why}`;
  const refuse = (why: string, cause: Finding["cause"] = "refused") =>
    withoutRequest(notServed(domain, cause, refusalText(why)));
  const taken = report.takenHosts?.find(({ host }) => coversHost(domain.host, host));
  const takenTarget = taken && withoutRequest(refusedFinding(domain, refusalText(taken.message), taken));
  if (report.parents.length === 0) return withoutRequest(whyWithoutParent(report, domain, input));
  const conditions = report.parents.flatMap((parent) => parent.conditions);
  const accepted = conditions.filter(({ type }) => type === "Accepted");
  if (accepted.every(({ status }) => status === "False")) return takenTarget ?? refuse(accepted[0]?.message ?? "");
  const isLocal = domain.service?.namespace === domain.route.namespace;
  const problem = isLocal ? backendProblem(domain, backend.port, input.service) : undefined;
  if (problem !== undefined) return withoutRequest(problem);

  // A table for a more specific host has copies of the route, so the least specific host comes first.
  const onHost = (input.routes.get(sourceKeyOf(report.kind, report.route)) ?? [])
    .filter(({ host }) => coversHost(domain.host, host))
    .sort((a, b) => specificity(a.host) - specificity(b.host));
  const forwarding = routesTo(
    backend.key,
    onHost.filter(({ host }) => host === onHost[0]?.host),
  );
  const [served] = forwarding;
  const gatewayProblem = notProgrammed(report, input);
  if (served !== undefined) {
    const named = { ...domain, host: served.host };
    const listeners = [...new Set(forwarding.map(({ listener }) => listener))];
    const shadow = forwarding.every(isShadowed) ? "an older route has the same host and path" : undefined;
    const why = gatewayProblem ?? shadow;
    if (why !== undefined)
      return { domain: named, listeners, outcome: notServed(named, shadow ? "refused" : "incomplete", why) };
    return targetFor(named, report.route, served, listeners, input.service);
  }
  if (takenTarget !== undefined) return takenTarget;
  const unresolved = conditions.find(({ type, status }) => type === "ResolvedRefs" && status === "False");
  const why = unresolved?.message ?? gatewayProblem;
  if (why !== undefined) return refuse(why, "incomplete");
  const isHttp = report.kind === "HTTPRoute" || report.kind === "GRPCRoute";
  if (isHttp && !input.routes.has(sourceKeyOf(report.kind, report.route)))
    return refuse("none of its listeners is served: see the status of its Gateway", "incomplete");
  return withoutRequest(notChecked(domain, isHttp ? "no listener forwards it" : "it is not HTTP"));
}

const specificity = (host: string) => (host === "" ? 0 : host.startsWith("*") ? 1 : 2);

/** Whether an earlier route takes the same requests to other backends. */
function isShadowed({ listener, host, route }: PlacedRoute): boolean {
  const matchOf = ({ path, method, headers, query }: PlacedRoute["route"]) =>
    JSON.stringify([path, method, headers, query]);
  const backendsOf = ({ backends }: PlacedRoute["route"]) => backends.map(({ key }) => key).join();
  const match = matchOf(route);
  const first = listener.hosts
    .find(({ name }) => name === host)
    ?.routes.find((other) => other.path.value === route.path.value && matchOf(other) === match);
  return first !== undefined && first.backends.length > 0 && backendsOf(first) !== backendsOf(route);
}

function findGateway(ref: DeepReadonly<ParentRef>, { route }: RouteReport, { gateways }: GatewayCheckInput) {
  const { namespace = route.metadata.namespace, name } = ref;
  return gateways.find(({ metadata }) => metadata.namespace === namespace && metadata.name === name);
}

const isGatewayRef = ({ kind = "Gateway" }: DeepReadonly<ParentRef>) => kind === "Gateway";

/** Reads the Gateways' statuses, because only the leader knows whether they have their ports and addresses. */
function notProgrammed(report: RouteReport, input: GatewayCheckInput): string | undefined {
  const problems = report.parents.map(({ parentRef }) => {
    const gateway = isGatewayRef(parentRef) ? findGateway(parentRef, report, input) : undefined;
    const listeners = (gateway?.status?.listeners ?? []).filter(({ name }) => name === (parentRef.sectionName ?? name));
    const failures = listeners.flatMap(
      ({ conditions }) => conditions.find(({ type, status }) => type === "Programmed" && status === "False") ?? [],
    );
    const hasFailed = failures.length > 0 && failures.length === listeners.length;
    return hasFailed ? `the Gateway ${parentRef.name} does not listen: ${failures[0]?.message}` : undefined;
  });
  return problems.every((problem) => problem !== undefined) ? problems[0] : undefined;
}

/** The route names no Gateway of Wherry's. That is a problem unless another controller may serve it. */
function whyWithoutParent(report: RouteReport, domain: Domain, input: GatewayCheckInput): Finding {
  const findings = (report.route.spec.parentRefs ?? []).map((ref) => {
    if (!isGatewayRef(ref)) return undefined;
    const className = findGateway(ref, report, input)?.spec.gatewayClassName;
    if (className === undefined)
      return notServed(domain, "incomplete", `its route names the Gateway ${ref.name}, which does not exist`);
    if (input.gatewayClasses.some(({ metadata }) => metadata.name === className)) return undefined;
    const advice =
      className === "wherry"
        ? "Create it with the controllerName wherry.io/gateway-controller"
        : 'Use the class "wherry"';
    const why = `there is no GatewayClass "${className}", which its Gateway ${ref.name} names. ${advice}`;
    return notServed(domain, "unknownClass", why);
  });
  return (
    (findings.includes(undefined) ? undefined : findings[0]) ?? notChecked(domain, "Wherry does not serve its route")
  );
}
