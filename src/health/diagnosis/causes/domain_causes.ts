/** Turns the checks of an app's domains into problems. */

import { timeMs } from "../../../kinds/meta/timestamp.ts";
import { checkAnnotation } from "../../../kinds/networking/check_annotation.ts";
import { type DomainCheck, domainText, isFailedCheck, portProblemText } from "../../../wherry_api/networking/checks.ts";
import { checkNodesCommand } from "../../../wherry_api/node/pod_network.ts";
import {
  closedInAll,
  hasStartedWithin,
  listenRemedy,
  outageStartMs,
  portGraceMs,
  startGraceMs,
} from "../closed_ports.ts";
import { wherryCommand } from "../command_text.ts";
import type { Cause, CauseId, Remedy } from "../diagnosis.ts";
import { isReady, isSucceededOrDeleting, isWithinGracePeriod } from "../pod_view.ts";
import type { ReachabilityInput, ReachabilityProblem } from "../reachability.ts";
import { stoppedListeningRemedy } from "./stopped_listening.ts";

/** A new route may be applied before its Service, and the proxy may still be opening its port. */
const newRouteGraceMs = 10_000;
/** How long a pod that has become ready may be missing from the proxy, or from a check that is reused. */
const newEndpointGraceMs = 15_000;
const minFailedRequests = 10;

type App = Pick<ReachabilityInput, "services" | "workload">;

export const isNewRoute = ({ route }: DomainCheck, nowMs: number) =>
  isWithinGracePeriod(route.createdAt, nowMs, newRouteGraceMs);

/** The checks whose backend is one of the app's Services, or a missing Service with the app's name. */
export function checksOfApp({ services, workload }: App, checks: readonly DomainCheck[] = []): DomainCheck[] {
  return checks.filter(({ service, cause }) =>
    cause === "missingService"
      ? service?.name === workload?.name
      : services.some(({ metadata }) => metadata.name === service?.name),
  );
}

/** Whether visitors reach the app, by a domain or a published port. */
export const isSite = (input: Partial<App> & Pick<ReachabilityInput, "services" | "domainChecks">): boolean =>
  checksOfApp({ workload: undefined, ...input }, input.domainChecks).length > 0 ||
  input.services.some(({ spec }) => spec.type === "LoadBalancer" || spec.type === "NodePort");

export function domainProblems(input: ReachabilityInput): ReachabilityProblem[] {
  if (input.pods.every(isSucceededOrDeleting)) return [];
  const checks = checksOfApp(input, input.domainChecks);
  if (checks.length === 0) return renamedServiceProblems(input);
  const problems = checks.flatMap((check): ReachabilityProblem[] => {
    if (!isFailedCheck(check)) return warnings(check, input);
    const isSameRoute = ({ route }: DomainCheck) => route.kind === check.route.kind && route.name === check.route.name;
    const isPartlyServed = checks.some((other) => isSameRoute(other) && !isFailedCheck(other));
    const found = failure(check, input);
    if (found === undefined) return [];
    // Visitors who get answers show that only the checked path fails. The redirects that lead to it are no answers.
    const { requests = 0, failures = 0 } = check.traffic ?? {};
    const isPartial = isPartlyServed || failures * 2 * (1 + (check.redirects ?? 0)) < requests;
    return [{ cause: found.cause, check, impact: found.isStarting ? "starting" : isPartial ? "degraded" : "down" }];
  });
  return [...new Map(problems.map((problem) => [problem.cause.summary, problem])).values()];
}

const causeIds: Partial<Record<NonNullable<DomainCheck["cause"]>, CauseId>> = {
  refused: "RouteRefused",
  incomplete: "RouteRefused",
  closed: "RouteClosed",
  portTaken: "PortTaken",
  missingService: "ServiceMissing",
  missingPort: "WrongPort",
  unknownClass: "ClassUnknown",
  connectionFailed: "WrongPort",
  notHttp: "WrongPort",
};

export function routeRemedy({ route, result, cause, isLoop, isNetworkFault }: DomainCheck): Remedy {
  if (isNetworkFault)
    return { text: "Repair the network between the servers, and check it", command: checkNodesCommand };
  if (result === "unreachable" && cause === "closed")
    return { text: "Start the login service. To see the state of all apps", command: wherryCommand(["status"]) };
  const optOut = isLoop || cause === "notHttp" ? "If that is intended, deploy with --no-probe to stop the check. " : "";
  const verb = cause === "portTaken" || cause === "incomplete" ? "describe" : "edit";
  const text =
    cause === "portTaken"
      ? "Stop what holds the port, or move it to another port. To see the route"
      : cause === "connectionFailed" || cause === "notHttp"
        ? "Make the app listen on that port, or point the domain at the app's HTTP port"
        : verb === "edit"
          ? "Change the route"
          : "Check the route's status";
  return { text: optOut + text, command: wherryCommand([verb, route.kind.toLowerCase(), route.name], route.namespace) };
}

function logsRemedy({ route }: DomainCheck, { pods }: ReachabilityInput): Remedy {
  const pod = pods.find((one) => isReady(one) && !isSucceededOrDeleting(one)) ?? pods[0];
  return {
    text: `If only this path fails, name another one in the annotation ${checkAnnotation} of the ${route.kind} ${route.name}. Otherwise, read the app's log`,
    command: wherryCommand(["logs", `pod/${pod?.metadata.name}`], pod?.metadata.namespace),
  };
}

function failure(check: DomainCheck, input: ReachabilityInput): { cause: Cause; isStarting: boolean } | undefined {
  const { nowMs } = input;
  const pods = input.pods.filter((pod) => isReady(pod) && !isSucceededOrDeleting(pod));
  const knownId = check.isNetworkFault ? "NodeLost" : check.cause && causeIds[check.cause];
  const id = knownId ?? (check.result === "serverError" ? "ServerError" : "NoAnswer");
  const remedy = id === "ServerError" || id === "NoAnswer" ? logsRemedy(check, input) : routeRemedy(check);
  const cause: Cause = { id, summary: check.reason, remedy };
  if (check.result === "notServed") return { cause, isStarting: isNewRoute(check, nowMs) };
  // Without a ready pod, the pods' own problem is the cause.
  if (pods.length === 0) return undefined;
  if (check.cause === "noPods") {
    const isNew = pods.some(({ status }) =>
      status.conditions?.some(
        ({ type, lastTransitionTime }) =>
          type === "Ready" && isWithinGracePeriod(lastTransitionTime, nowMs, newEndpointGraceMs),
      ),
    );
    return isNew ? { cause, isStarting: true } : undefined;
  }
  const closed = check.cause === "connectionFailed" ? closedInAll(pods, check.port, input.portChecks) : undefined;
  const sinceMs = outageStartMs(pods, [check.lapse, closed?.lapse]);
  const since = sinceMs !== undefined && { sinceMs };
  if (closed !== undefined) {
    const summary = `${domainText(check)} does not reach the app: ${portProblemText(closed, "it")}`;
    const portRemedy = closed.result === "loopback" ? listenRemedy(closed) : remedy;
    return {
      cause: { ...cause, ...since, summary, remedy: since ? stoppedListeningRemedy(closed) : portRemedy },
      isStarting: !since && hasStartedWithin(pods, portGraceMs(closed), nowMs),
    };
  }
  const isWrong = check.cause === "notHttp" || (check.status !== undefined && ![502, 503, 504].includes(check.status));
  return {
    cause: { ...cause, ...since },
    isStarting: !since && hasStartedWithin(pods, startGraceMs[isWrong ? "wrong" : "silent"], nowMs),
  };
}

function warnings(check: DomainCheck, input: ReachabilityInput): ReachabilityProblem[] {
  const { requests = 0, failures = 0 } = check.traffic ?? {};
  const causes: Cause[] = [];
  if (check.warning !== undefined)
    causes.push({ id: "PortTaken", summary: check.warning, remedy: routeRemedy({ ...check, cause: "portTaken" }) });
  const mostFail =
    failures >= minFailedRequests &&
    failures * 2 > requests &&
    `${failures} of the last ${requests} requests to ${domainText({ ...check, path: "/" })} failed with a 5xx status`;
  const summary = check.errors ? errorsText(check.errors) : mostFail;
  if (summary)
    causes.push({ id: "RequestsFail", summary, remedy: { ...logsRemedy(check, input), text: "Read the app's log" } });
  return causes.map((cause) => ({ cause, impact: "degraded" }));
}

function errorsText({ requests, failures, usualRate, release }: NonNullable<DomainCheck["errors"]>): string {
  const percent = (rate: number) => `${Number((rate * 100).toPrecision(2))}%`;
  const usual = usualRate === undefined ? "" : `, usually ${percent(usualRate)}`;
  const after = release === undefined ? "" : `, after release ${release}`;
  return `${failures} of ${requests} requests failed with a 5xx status in the last 5 minutes (${percent(failures / requests)}${usual})${after}`;
}

/**
 * A domain whose Service is missing belongs to no app. It is probably meant for an app that has no domain, and whose
 * Service is not older than the route.
 */
function renamedServiceProblems({ services, domainChecks = [], nowMs }: ReachabilityInput): ReachabilityProblem[] {
  const isNotOlder = ({ route }: DomainCheck) =>
    services.some(({ metadata }) => (timeMs(metadata.creationTimestamp) ?? 0) >= (timeMs(route.createdAt) ?? 0));
  return domainChecks
    .filter((check) => check.cause === "missingService" && !isNewRoute(check, nowMs) && isNotOlder(check))
    .map((check) => ({
      impact: "degraded",
      cause: { id: "ServiceMissing", summary: check.reason, remedy: routeRemedy(check) },
    }));
}
