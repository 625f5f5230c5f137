/** Computes the conditions of Gateways, ListenerSets and their listeners. Pure. */
import type { Gateway, RouteKind } from "../../kinds/gateway/gateway.ts";
import type { ListenerSet } from "../../kinds/gateway/listener_set.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { ServedGateway } from "./attachment.ts";
import { type Finding, fails, type GatewayPort, holds, type PortProblem, withRemark } from "./gateway_objects.ts";
import type { LiveListener } from "./listeners.ts";

export interface ListenerReport {
  readonly name: string;
  readonly attachedRoutes: number;
  readonly supportedKinds: readonly RouteKind[];
  readonly findings: readonly Finding[];
}

export interface ParentReport {
  readonly findings: readonly Finding[];
  readonly listeners: readonly ListenerReport[];
}

export interface GatewayReport extends ParentReport {
  readonly gateway: Observed<Gateway>;
  readonly sets: readonly (ParentReport & { readonly set: Observed<ListenerSet> })[];
  /** The unique ports of the accepted listeners. */
  readonly ports: readonly GatewayPort[];
}

export interface ReportSources {
  attachedRoutes(listener: LiveListener): number;
  portProblem(listener: LiveListener): PortProblem | undefined;
  /** Why the certificate for backends cannot be used. */
  readonly clientCertificateProblem: Finding | undefined;
}

export const isTrue = ({ findings }: Pick<ParentReport, "findings">, type: string): boolean =>
  findings.some((one) => one.type === type && one.status === "True");

export function gatewayReport({ gateway, sets, listeners }: ServedGateway, sources: ReportSources): GatewayReport {
  const byParent = Map.groupBy(listeners, ({ parent }) => parent);
  const reportsOf = (parent: LiveListener["parent"]) =>
    (byParent.get(parent) ?? []).map((one) => listenerReport(one, sources));
  const own = reportsOf(gateway);
  const ofSets = sets.map((set) => setReport(set, reportsOf(set)));
  const all = [...own, ...ofSets.flatMap((one) => one.listeners)];
  const unresolved = own.filter((one) => !isTrue(one, "ResolvedRefs")).map(({ name }) => name);
  const isInsecure = listeners.some(({ clientValidation }) => clientValidation?.verify === "any");
  const ports = listeners
    .filter(({ isAccepted }) => isAccepted)
    .map((one) => [`${one.port}/${one.transport}`, one] as const);
  return {
    gateway,
    findings: [
      unsupportedSetting(gateway) ?? acceptance(own, all),
      all.some((one) => isTrue(one, "Programmed"))
        ? holds("Programmed")
        : fails("Programmed", all.some(isPending) ? "Pending" : "Invalid", "no listener can be served"),
      sources.clientCertificateProblem ??
        (unresolved.length === 0
          ? holds("ResolvedRefs")
          : fails("ResolvedRefs", "ListenersNotResolved", `invalid references in: ${unresolved.join(", ")}`)),
      ...(isInsecure
        ? [holds(insecureValidation, "ConfigurationChanged", "clients without a valid certificate are admitted")]
        : []),
    ],
    listeners: own,
    sets: ofSets,
    ports: [...new Map(ports).values()],
  };
}

/** A condition that is present only while it is true. */
export const insecureValidation = "InsecureFrontendValidationMode";

const isPending = ({ findings }: ListenerReport) => findings.some(({ reason }) => reason === "Pending");

function unsupportedSetting({ spec: { infrastructure, addresses = [] } }: Observed<Gateway>): Finding | undefined {
  if (infrastructure?.parametersRef !== undefined)
    return fails("Accepted", "InvalidParameters", "infrastructure.parametersRef is not supported");
  const other = addresses.find(({ type = "IPAddress" }) => type !== "IPAddress");
  return (
    other && fails("Accepted", "UnsupportedAddress", `addresses of type ${other.type} are not supported: use IPAddress`)
  );
}

function acceptance(own: readonly ListenerReport[], all: readonly ListenerReport[]): Finding {
  const rejected = own.filter((one) => !isTrue(one, "Accepted")).map(({ name }) => name);
  if (rejected.length === 0) return holds("Accepted");
  const verdict = all.some((one) => isTrue(one, "Accepted")) ? holds : fails;
  return verdict("Accepted", "ListenersNotValid", `not accepted: ${rejected.join(", ")}`);
}

function setReport(set: Observed<ListenerSet>, listeners: readonly ListenerReport[]): GatewayReport["sets"][number] {
  const rejected = (reason: string, message: string) => ({
    set,
    listeners,
    findings: [fails("Accepted", reason, message), fails("Programmed", reason, message)],
  });
  if (listeners.length === 0)
    return rejected("NotAllowed", "the Gateway's allowedListeners does not admit this namespace");
  const isServed = listeners.some((one) => isTrue(one, "Programmed"));
  if (!isServed && !listeners.some(isPending)) return rejected("ListenersNotValid", "no listener can be served");
  const programmed = isServed ? holds("Programmed") : fails("Programmed", "Pending", "no listener has its port yet");
  return { set, listeners, findings: [acceptance(listeners, listeners), programmed] };
}

function listenerReport(listener: LiveListener, sources: ReportSources): ListenerReport {
  const problem = listener.isProgrammed ? sources.portProblem(listener) : undefined;
  return {
    name: listener.spec.name,
    attachedRoutes: sources.attachedRoutes(listener),
    supportedKinds: listener.kinds,
    findings: listener.findings.map((finding) => (problem === undefined ? finding : withPortProblem(finding, problem))),
  };
}

function withPortProblem(finding: Finding, { state, message }: PortProblem): Finding {
  if (finding.type === "Accepted" && state === "unavailable") return fails("Accepted", "PortUnavailable", message);
  if (finding.type !== "Programmed") return finding;
  return state === "partial"
    ? withRemark(finding, message)
    : fails("Programmed", state === "pending" ? "Pending" : "Invalid", message);
}
