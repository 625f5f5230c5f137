import type { Gateway, RouteKind } from "../../kinds/gateway/gateway.ts";
import type { GatewayClass } from "../../kinds/gateway/gateway_class.ts";
import type { ParentRef, Route } from "../../kinds/gateway/route.ts";
import type { Observed } from "../../kinds/kind.ts";
import { hostTakenReason } from "../../kinds/networking/host_record.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { HttpListener } from "../http_state.ts";
import { gatewayClaims } from "../owners/host_claims.ts";
import { HostOwners } from "../owners/host_owners.ts";
import type { OfferedCertificate } from "../owners/owned_certificates.ts";
import { attachments, nameOf, servedGateways } from "./attachment.ts";
import { type Finding, fails, type GatewayObjects, holds } from "./gateway_objects.ts";
import type { LiveListener } from "./listeners.ts";
import { gatewayHosts, type ListenerRoute } from "./port_table.ts";
import { grpcRules, httpRules } from "./rules.ts";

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
  readonly certificates: readonly OfferedCertificate[];
  /** Those of Wherry. */
  readonly classes: readonly Observed<GatewayClass>[];
  readonly gateways: readonly GatewayReport[];
  /** Every route, also those without a parent here: they may have had one. */
  readonly routes: readonly RouteReport[];
}

/**
 * Translates Gateways and their routes to ports and statuses. The order of the input does not matter. By default,
 * `owners` are those of a cluster without records.
 */
export function gatewayRoutes(
  objects: GatewayObjects,
  owners = new HostOwners(gatewayClaims(objects), []),
): GatewayRoutes {
  const { classes, gateways, listeners } = servedGateways(objects, owners);
  const placed: ListenerRoute[] = [];
  const attached = new Map<LiveListener, Set<string>>();
  const routes = attachments(objects, listeners).map((one): RouteReport => {
    const { namespace = "", uid } = one.route.metadata;
    const read = one.kind === "HTTPRoute" ? httpRules(one.route, objects) : grpcRules(one.route, objects);
    const ofType = (type: string) => read.problems.find((problem) => problem.type === type);
    const parents = one.parents.map(({ parentRef, listeners: found, accepted }) => {
      const wanted = found.flatMap(({ listener, hosts }) => hosts.map((host) => ({ listener, host })));
      const allowed = wanted.filter(({ listener, host }) => owners.allows(namespace, host, listener.id));
      for (const { listener, host } of allowed) {
        attached.set(listener, (attached.get(listener) ?? new Set()).add(`${one.kind} ${uid}`));
        for (const route of read.routes) placed.push({ listener, host, route });
      }
      const taken = wanted.find((claim) => !allowed.includes(claim));
      const verdict = allowed.length === 0 ? fails : holds;
      const ownership = taken && verdict("Accepted", hostTakenReason, owners.refusal(namespace, taken.host));
      const findings = [accepted.status === "True" ? (ofType("Accepted") ?? ownership ?? accepted) : accepted];
      return { parentRef, findings: [...findings, ofType("ResolvedRefs") ?? holds("ResolvedRefs")] };
    });
    // Sound: the kind of its rules does not matter for its status.
    return { kind: one.kind, route: one.route as Observed<Route<unknown>>, parents };
  });

  const { open, refused } = portsOf([...listeners.values()].flat().filter(({ isProgrammed }) => isProgrammed));
  return {
    listeners: [...open].map(([port, live]) => ({
      port,
      ...(live[0] === undefined || live[0].spec.port === port ? {} : { publicPort: live[0].spec.port }),
      tls: live[0]?.isSecure === true,
      hosts: gatewayHosts(
        live,
        placed.filter(({ listener }) => live.includes(listener)),
        owners,
      ),
    })),
    certificates: certificatesOf([...open.values()].flat()),
    classes,
    gateways: gateways.map((gateway) => reportOf(gateway, listeners.get(nameOf(gateway)) ?? [], attached, refused)),
    routes,
  };
}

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
function certificatesOf(listeners: readonly LiveListener[]): OfferedCertificate[] {
  const all = listeners.flatMap(({ id, gateway, hostname, certificates }) =>
    certificates.map(({ certificate, key, names }) => ({
      hosts: hostname === "" || certificates.length > 1 ? names : [hostname],
      certificate,
      key,
      namespace: gateway.metadata.namespace ?? "",
      listener: id,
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
