import type { Gateway, GatewayListener, RouteKind } from "../../kinds/gateway/gateway.ts";
import { gatewayGroup } from "../../kinds/gateway/gateway_kind.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { certificateIn, type ServedCertificate } from "../certificates.ts";
import type { HostOwners } from "../owners/host_owners.ts";
import { type Finding, fails, type GatewayObjects, holds } from "./gateway_objects.ts";
import { nodePortsOf } from "./gateway_service.ts";
import { isGranted } from "./grants.ts";

/** A listener of a Gateway, with its status. */
export interface LiveListener {
  /** Unique in the cluster. */
  readonly id: string;
  readonly gateway: Observed<Gateway>;
  readonly spec: DeepReadonly<GatewayListener>;
  /** In lower case; "" for every host. */
  readonly hostname: string;
  readonly isSecure: boolean;
  /** Of the nodes: its own, or the one to which the Gateway's Service leads. */
  readonly nodePort: number;
  /** Kinds of routes that it takes. */
  readonly kinds: readonly RouteKind[];
  readonly certificates: readonly ServedCertificate[];
  /** Routes may attach to it. */
  readonly isAccepted: boolean;
  /** Its port is served. */
  readonly isProgrammed: boolean;
  readonly findings: readonly Finding[];
}

const routeKinds: readonly string[] = ["HTTPRoute", "GRPCRoute"];

/** The listeners of one Gateway, in their order. With `owners`, one for another namespace's host is not accepted. */
export function listenersOf(gateway: Observed<Gateway>, objects: GatewayObjects, owners?: HostOwners): LiveListener[] {
  const { namespace = "", uid } = gateway.metadata;
  const portOf = nodePortsOf(gateway, objects);
  const seen = new Map<number, { readonly protocol: string; readonly hostnames: Set<string> }>();
  return gateway.spec.listeners.map((spec) => {
    const hostname = (spec.hostname ?? "").toLowerCase();
    const isSecure = spec.protocol === "HTTPS";
    const isKnown = spec.protocol === "HTTP" || isSecure;
    const { kinds, problem: kindsProblem } = isKnown ? takenKinds(spec) : { kinds: [], problem: undefined };
    const { certificates, problem: tlsProblem } = isSecure
      ? certificatesOf(gateway, spec, objects)
      : { certificates: [], problem: undefined };
    const id = `${uid}/${spec.name}`;
    const taken =
      owners?.allows(namespace, hostname, id) === false
        ? fails("Accepted", "HostnameConflict", owners.refusal(namespace, hostname))
        : undefined;
    const conflict = isKnown ? (conflictWith(seen.get(spec.port), spec.protocol, hostname) ?? taken) : undefined;
    if (isKnown && conflict === undefined) {
      const before = seen.get(spec.port) ?? { protocol: spec.protocol, hostnames: new Set<string>() };
      before.hostnames.add(hostname);
      seen.set(spec.port, before);
    }
    const resolved = kindsProblem ?? tlsProblem;
    const isAccepted = isKnown && conflict === undefined;
    const isProgrammed = isAccepted && tlsProblem === undefined && kinds.length > 0;
    const accepted = isKnown
      ? (conflict ?? holds("Accepted"))
      : fails("Accepted", "UnsupportedProtocol", `protocol ${spec.protocol} is not supported: use HTTP or HTTPS`);
    return {
      id,
      gateway,
      spec,
      hostname,
      isSecure,
      nodePort: portOf(spec.port),
      kinds,
      certificates,
      isAccepted,
      isProgrammed,
      findings: [
        accepted,
        isProgrammed ? holds("Programmed") : fails("Programmed", "Invalid", (resolved ?? accepted).message),
        resolved ?? holds("ResolvedRefs"),
        conflict === undefined
          ? fails("Conflicted", "NoConflicts", "")
          : holds("Conflicted", conflict.reason, conflict.message),
      ],
    };
  });
}

function conflictWith(
  before: { readonly protocol: string; readonly hostnames: ReadonlySet<string> } | undefined,
  protocol: string,
  hostname: string,
): Finding | undefined {
  if (before === undefined) return undefined;
  if (before.protocol !== protocol)
    return fails("Accepted", "ProtocolConflict", `an earlier listener uses this port for ${before.protocol}`);
  if (before.hostnames.has(hostname))
    return fails("Accepted", "HostnameConflict", "an earlier listener has the same port and hostname");
  return undefined;
}

function takenKinds({ allowedRoutes }: DeepReadonly<GatewayListener>): {
  readonly kinds: readonly RouteKind[];
  readonly problem: Finding | undefined;
} {
  const asked = allowedRoutes?.kinds ?? [];
  if (asked.length === 0)
    return { kinds: routeKinds.map((kind) => ({ group: gatewayGroup, kind })), problem: undefined };
  const isKnown = ({ group = gatewayGroup, kind }: RouteKind) => group === gatewayGroup && routeKinds.includes(kind);
  const others = asked.filter((one) => !isKnown(one)).map(({ kind }) => kind);
  const message = `${others.join(", ")}: only HTTPRoute and GRPCRoute are supported`;
  return {
    kinds: asked.filter(isKnown).map(({ kind }) => ({ group: gatewayGroup, kind })),
    problem: others.length === 0 ? undefined : fails("ResolvedRefs", "InvalidRouteKinds", message),
  };
}

function certificatesOf(
  { metadata: { namespace = "" } }: Observed<Gateway>,
  { tls }: DeepReadonly<GatewayListener>,
  objects: GatewayObjects,
): { readonly certificates: readonly ServedCertificate[]; readonly problem: Finding | undefined } {
  const certificates: ServedCertificate[] = [];
  let problem: Finding | undefined;
  const invalid = (message: string, reason = "InvalidCertificateRef") => {
    problem ??= fails("ResolvedRefs", reason, message);
  };
  if (tls?.mode === "Passthrough") invalid("tls.mode Passthrough is not supported with HTTPS");
  const refs = tls?.certificateRefs ?? [];
  if (refs.length === 0) invalid("tls.certificateRefs names no Secret");
  for (const { group = "", kind = "Secret", name, namespace: inNamespace = namespace } of refs) {
    const from = { group: gatewayGroup, kind: "Gateway", namespace };
    if (group !== "" || kind !== "Secret") invalid(`${kind} "${name}" is not a Secret`);
    else if (!isGranted(objects.grants, from, { group, kind, namespace: inNamespace, name }))
      invalid(
        `no ReferenceGrant in ${inNamespace} allows this Gateway to refer to Secret "${name}"`,
        "RefNotPermitted",
      );
    else {
      const secret = objects.secret(inNamespace, name, "certificate");
      const found = secret === undefined ? { problem: "does not exist" } : certificateIn(secret);
      if ("problem" in found) invalid(`Secret "${name}" ${found.problem}`);
      else certificates.push(found);
    }
  }
  return { certificates, problem };
}
