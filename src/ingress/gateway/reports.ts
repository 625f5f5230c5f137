/** Pure functions that compute the conditions of Gateways, ListenerSets and their listeners. */
import type { Gateway, RouteKind } from "../../kinds/gateway/gateway.ts";
import type { ListenerSet } from "../../kinds/gateway/listener_set.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { ServedGateway } from "./attachment.ts";
import {
  falseCondition,
  type GatewayCondition,
  type GatewayPort,
  type PortProblem,
  trueCondition,
  withAppendedMessage,
} from "./gateway_objects.ts";
import type { ResolvedListener } from "./listeners.ts";

export interface ListenerReport {
  readonly name: string;
  readonly attachedRoutes: number;
  readonly supportedKinds: readonly RouteKind[];
  readonly conditions: readonly GatewayCondition[];
}

export interface ParentReport {
  readonly conditions: readonly GatewayCondition[];
  readonly listeners: readonly ListenerReport[];
}

export interface GatewayReport extends ParentReport {
  readonly gateway: Observed<Gateway>;
  readonly listenerSets: readonly (ParentReport & { readonly listenerSet: Observed<ListenerSet> })[];
  /** The unique ports of the accepted listeners. */
  readonly ports: readonly GatewayPort[];
}

export interface ReportSources {
  attachedRoutes(listener: ResolvedListener): number;
  portProblem(listener: ResolvedListener): PortProblem | undefined;
  /** Set if the Gateway's client certificate for backend connections cannot be used. */
  readonly clientCertificateProblem: GatewayCondition | undefined;
}

export const hasTrueCondition = ({ conditions }: Pick<ParentReport, "conditions">, type: string): boolean =>
  conditions.some((item) => item.type === type && item.status === "True");

export function gatewayReport({ gateway, sets, listeners }: ServedGateway, sources: ReportSources): GatewayReport {
  const byParent = Map.groupBy(listeners, ({ parent }) => parent);
  const reportsOf = (parent: ResolvedListener["parent"]) =>
    (byParent.get(parent) ?? []).map((item) => listenerReport(item, sources));
  const gatewayListeners = reportsOf(gateway);
  const listenerSetReports = sets.map((set) => listenerSetReport(set, reportsOf(set)));
  const allListeners = [...gatewayListeners, ...listenerSetReports.flatMap((item) => item.listeners)];
  const unresolvedNames = gatewayListeners
    .filter((item) => !hasTrueCondition(item, "ResolvedRefs"))
    .map(({ name }) => name);
  const admitsUnverifiedClients = listeners.some(({ clientValidation }) => clientValidation?.verify === "any");
  const ports = listeners
    .filter(({ isAccepted }) => isAccepted)
    .map((item) => [`${item.port}/${item.transport}`, item] as const);
  return {
    gateway,
    conditions: [
      unsupportedSettingCondition(gateway) ?? acceptedCondition(gatewayListeners, allListeners),
      allListeners.some((item) => hasTrueCondition(item, "Programmed"))
        ? trueCondition("Programmed")
        : falseCondition(
            "Programmed",
            allListeners.some(isPending) ? "Pending" : "Invalid",
            "no listener can be served",
          ),
      sources.clientCertificateProblem ??
        (unresolvedNames.length === 0
          ? trueCondition("ResolvedRefs")
          : falseCondition(
              "ResolvedRefs",
              "ListenersNotResolved",
              `invalid references in: ${unresolvedNames.join(", ")}`,
            )),
      ...(admitsUnverifiedClients
        ? [
            trueCondition(
              insecureValidationType,
              "ConfigurationChanged",
              "clients without a valid certificate are admitted",
            ),
          ]
        : []),
    ],
    listeners: gatewayListeners,
    listenerSets: listenerSetReports,
    ports: [...new Map(ports).values()],
  };
}

/**
 * The condition type that warns about accepting clients without a valid certificate. The condition is either True or
 * absent, never False.
 */
export const insecureValidationType = "InsecureFrontendValidationMode";

const isPending = ({ conditions }: ListenerReport) => conditions.some(({ reason }) => reason === "Pending");

function unsupportedSettingCondition({
  spec: { infrastructure, addresses = [] },
}: Observed<Gateway>): GatewayCondition | undefined {
  if (infrastructure?.parametersRef !== undefined)
    return falseCondition("Accepted", "InvalidParameters", "infrastructure.parametersRef is not supported");
  const unsupportedAddress = addresses.find(({ type = "IPAddress" }) => type !== "IPAddress");
  return (
    unsupportedAddress &&
    falseCondition(
      "Accepted",
      "UnsupportedAddress",
      `addresses of type ${unsupportedAddress.type} are not supported: use IPAddress`,
    )
  );
}

function acceptedCondition(
  gatewayListeners: readonly ListenerReport[],
  allListeners: readonly ListenerReport[],
): GatewayCondition {
  const rejectedNames = gatewayListeners.filter((item) => !hasTrueCondition(item, "Accepted")).map(({ name }) => name);
  if (rejectedNames.length === 0) return trueCondition("Accepted");
  const buildCondition = allListeners.some((item) => hasTrueCondition(item, "Accepted"))
    ? trueCondition
    : falseCondition;
  return buildCondition("Accepted", "ListenersNotValid", `not accepted: ${rejectedNames.join(", ")}`);
}

function listenerSetReport(
  listenerSet: Observed<ListenerSet>,
  listeners: readonly ListenerReport[],
): GatewayReport["listenerSets"][number] {
  const rejectedReport = (reason: string, message: string) => ({
    listenerSet,
    listeners,
    conditions: [falseCondition("Accepted", reason, message), falseCondition("Programmed", reason, message)],
  });
  if (listeners.length === 0)
    return rejectedReport("NotAllowed", "the Gateway's allowedListeners does not admit this namespace");
  const isServed = listeners.some((item) => hasTrueCondition(item, "Programmed"));
  if (!isServed && !listeners.some(isPending)) return rejectedReport("ListenersNotValid", "no listener can be served");
  const programmed = isServed
    ? trueCondition("Programmed")
    : falseCondition("Programmed", "Pending", "no listener has its port yet");
  return { listenerSet, listeners, conditions: [acceptedCondition(listeners, listeners), programmed] };
}

function listenerReport(listener: ResolvedListener, sources: ReportSources): ListenerReport {
  const problem = listener.isProgrammed ? sources.portProblem(listener) : undefined;
  return {
    name: listener.spec.name,
    attachedRoutes: sources.attachedRoutes(listener),
    supportedKinds: listener.kinds,
    conditions: listener.conditions.map((condition) =>
      problem === undefined ? condition : withPortProblem(condition, problem),
    ),
  };
}

function withPortProblem(condition: GatewayCondition, { state, message }: PortProblem): GatewayCondition {
  if (condition.type === "Accepted" && state === "unavailable")
    return falseCondition("Accepted", "PortUnavailable", message);
  if (condition.type !== "Programmed") return condition;
  return state === "partial"
    ? withAppendedMessage(condition, message)
    : falseCondition("Programmed", state === "pending" ? "Pending" : "Invalid", message);
}
