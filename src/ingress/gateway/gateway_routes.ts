import type { Gateway, RouteKind } from "../../kinds/gateway/gateway.ts";
import type { GatewayClass } from "../../kinds/gateway/gateway_class.ts";
import { gatewayGroup } from "../../kinds/gateway/gateway_kind.ts";
import type { ParentRef, Route } from "../../kinds/gateway/route.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { HttpCertificate, HttpListener } from "../http_state.ts";
import { attach } from "./attachment.ts";
import { type Finding, fails, type GatewayObjects, gatewayController, holds, olderFirst } from "./gateway_objects.ts";
import { type LiveListener, listenersOf } from "./listeners.ts";
import { gatewayHosts, type ListenerRoute } from "./port_table.ts";
import { grpcRules, httpRules, type ReadRules } from "./rules.ts";

export interface GatewayReport {
  readonly gateway: Observed<Gateway>;
  readonly findings: readonly Finding[];
  readonly listeners: readonly {
    readonly name: string;
    readonly attachedRoutes: number;
    readonly supportedKinds: readonly RouteKind[];
    readonly findings: readonly Finding[];
  }[];
}

export interface RouteReport {
  readonly kind: "HTTPRoute" | "GRPCRoute";
  readonly route: Observed<Route<unknown>>;
  /** Only the Gateways that Wherry serves. */
  readonly parents: readonly { readonly parentRef: DeepReadonly<ParentRef>; readonly findings: readonly Finding[] }[];
}

export interface GatewayRoutes {
  readonly listeners: readonly HttpListener[];
  readonly certificates: readonly HttpCertificate[];
  /** Those of Wherry. */
  readonly classes: readonly Observed<GatewayClass>[];
  readonly gateways: readonly GatewayReport[];
  /** Every route, also those without a parent here: they may have had one. */
  readonly routes: readonly RouteReport[];
}

/** Gateways and their routes, to ports and to what is said of each object: a function of its input, whatever its order. */
export function gatewayRoutes(objects: GatewayObjects): GatewayRoutes {
  const classes = objects.gatewayClasses.filter(({ spec }) => spec.controllerName === gatewayController);
  const classNames = new Set(classes.map(({ metadata }) => metadata.name));
  const gateways = objects.gateways.filter(({ spec }) => classNames.has(spec.gatewayClassName)).sort(olderFirst);
  const listeners = new Map(gateways.map((gateway) => [nameOf(gateway), listenersOf(gateway, objects)]));
  const placed: ListenerRoute[] = [];
  const attached = new Map<LiveListener, Set<string>>();

  const attachRoute = <Rule>(
    kind: RouteReport["kind"],
    route: Observed<Route<Rule>>,
    { routes, problems }: ReadRules,
  ) => {
    const parents = (route.spec.parentRefs ?? []).flatMap((parentRef) => {
      const { group = gatewayGroup, kind: parentKind = "Gateway", name, namespace } = parentRef;
      const there = listeners.get(`${namespace ?? route.metadata.namespace}/${name}`);
      if (group !== gatewayGroup || parentKind !== "Gateway" || there === undefined) return [];
      const { listeners: found, accepted } = attach(route, kind, parentRef, there, objects);
      for (const { listener, hosts } of found) {
        attached.set(listener, (attached.get(listener) ?? new Set()).add(`${kind} ${route.metadata.uid}`));
        for (const host of hosts) placed.push(...routes.map((one) => ({ listener, host, route: one })));
      }
      const ofType = (type: string) => problems.find((problem) => problem.type === type);
      const findings = [accepted.status === "True" ? (ofType("Accepted") ?? accepted) : accepted];
      return [{ parentRef, findings: [...findings, ofType("ResolvedRefs") ?? holds("ResolvedRefs")] }];
    });
    // Sound: what kind of rules it has does not matter for its status.
    return { kind, route: route as Observed<Route<unknown>>, parents };
  };
  const routes = [
    ...[...objects.httpRoutes]
      .sort(olderFirst)
      .map((route) => attachRoute("HTTPRoute", route, httpRules(route, objects))),
    ...[...objects.grpcRoutes]
      .sort(olderFirst)
      .map((route) => attachRoute("GRPCRoute", route, grpcRules(route, objects))),
  ];

  const { open, refused } = portsOf([...listeners.values()].flat().filter(({ isProgrammed }) => isProgrammed));
  return {
    listeners: [...open].map(([port, live]) => ({
      port,
      ...(live[0] === undefined || live[0].spec.port === port ? {} : { publicPort: live[0].spec.port }),
      tls: live[0]?.isSecure === true,
      hosts: gatewayHosts(
        live,
        placed.filter(({ listener }) => live.includes(listener)),
      ),
    })),
    certificates: certificatesOf([...open.values()].flat()),
    classes,
    gateways: gateways.map((gateway) => reportOf(gateway, listeners.get(nameOf(gateway)) ?? [], attached, refused)),
    routes,
  };
}

const nameOf = ({ metadata }: Observed<Gateway>) => `${metadata.namespace}/${metadata.name}`;

/** The Gateways share the node's ports, also with Ingresses: one port speaks one protocol, the older Gateway's. */
function portsOf(listeners: readonly LiveListener[]) {
  const open = new Map<number, LiveListener[]>();
  const refused = new Map<LiveListener, Finding>();
  for (const listener of listeners) {
    const { nodePort: port, spec } = listener;
    const { protocol } = spec;
    const [first] = open.get(port) ?? [];
    const spoken = { 80: "HTTP", 443: "HTTPS" }[port] ?? first?.spec.protocol ?? protocol;
    if (spoken === protocol) open.set(port, [...(open.get(port) ?? []), listener]);
    else
      refused.set(listener, fails("Programmed", "Invalid", `port ${port} on the nodes is already used for ${spoken}`));
  }
  return { open, refused };
}

/** Names in full come first: the first that fits is taken. */
function certificatesOf(listeners: readonly LiveListener[]): HttpCertificate[] {
  const all = listeners.flatMap(({ hostname, certificates }) =>
    certificates.map(({ certificate, key, names }) => ({
      hosts: hostname === "" || certificates.length > 1 ? names : [hostname],
      certificate,
      key,
      isOfAll: hostname === "",
    })),
  );
  // Who asks for a hostname by name has its say before who takes every one.
  return [...all.filter(({ isOfAll }) => !isOfAll), ...all.filter(({ isOfAll }) => isOfAll)].map(
    ({ isOfAll: _, ...certificate }) => certificate,
  );
}

function reportOf(
  gateway: Observed<Gateway>,
  listeners: readonly LiveListener[],
  attached: ReadonlyMap<LiveListener, ReadonlySet<string>>,
  refused: ReadonlyMap<LiveListener, Finding>,
): GatewayReport {
  const isServed = listeners.some((listener) => listener.isProgrammed && !refused.has(listener));
  const bad = listeners.filter(({ isAccepted }) => !isAccepted).map(({ spec }) => spec.name);
  const { infrastructure } = gateway.spec;
  const accepted =
    infrastructure?.parametersRef !== undefined
      ? fails("Accepted", "InvalidParameters", "infrastructure.parametersRef is not supported")
      : bad.length === 0
        ? holds("Accepted")
        : { ...holds("Accepted", "ListenersNotValid", `not accepted: ${bad.join(", ")}`) };
  return {
    gateway,
    findings: [
      bad.length > 0 && bad.length === listeners.length ? { ...accepted, status: "False" } : accepted,
      isServed ? holds("Programmed") : fails("Programmed", "Invalid", "no listener can be served"),
    ],
    listeners: listeners.map((listener) => ({
      name: listener.spec.name,
      attachedRoutes: attached.get(listener)?.size ?? 0,
      supportedKinds: listener.kinds,
      findings: listener.findings.map((finding) =>
        finding.type === "Programmed" ? (refused.get(listener) ?? finding) : finding,
      ),
    })),
  };
}
