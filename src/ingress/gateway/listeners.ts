import type { Gateway, GatewayListener, RouteKind } from "../../kinds/gateway/gateway.ts";
import { gatewayGroup } from "../../kinds/gateway/gateway_kind.ts";
import type { ListenerSet } from "../../kinds/gateway/listener_set.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { ServedCertificate } from "../certificates.ts";
import type { ClientCertificateFilter } from "../http_access.ts";
import type { HostOwners } from "../owners/host_owners.ts";
import {
  falseCondition,
  type GatewayCondition,
  type GatewayObjects,
  type GatewayPort,
  trueCondition,
  withAppendedMessage,
} from "./gateway_objects.ts";
import { createNodePortLookup } from "./gateway_service.ts";
import { resolveCaBundle, resolveCertificate } from "./tls_references.ts";

type Spec = DeepReadonly<GatewayListener>;

/** A listener of a Gateway or of one of its ListenerSets, with its status. */
export interface ResolvedListener extends GatewayPort {
  /** An ID that is unique in the cluster. */
  readonly id: string;
  /** The Gateway or ListenerSet that declares the listener. */
  readonly parent: Observed<Gateway> | Observed<ListenerSet>;
  readonly spec: Spec;
  /** The hostname in lower case, or "" for every host. */
  readonly hostname: string;
  readonly isPassthrough: boolean;
  /**
   * True while the listener waits for a node port on the Gateway's LoadBalancer Service. Always false if the cluster
   * has no load balancer address pool.
   *
   * The proxy must not open the listener while this is true. During that time, `proxyPort` is only a placeholder (the
   * port from the spec), and another Gateway may be using that port on the nodes.
   */
  readonly awaitsNodePort: boolean;
  /** The route kinds that the listener accepts. */
  readonly kinds: readonly RouteKind[];
  readonly certificates: readonly ServedCertificate[];
  /** The filter that verifies client certificates. It runs before each route's own filters. */
  readonly clientValidation: ClientCertificateFilter | undefined;
  /** Whether routes may attach to the listener. */
  readonly isAccepted: boolean;
  /** Whether the listener's configuration is complete. Its port may still be unavailable. */
  readonly isProgrammed: boolean;
  readonly conditions: readonly GatewayCondition[];
}

const routeKinds: ReadonlyMap<string, readonly string[]> = new Map([
  ["HTTP", ["HTTPRoute", "GRPCRoute"]],
  ["HTTPS", ["HTTPRoute", "GRPCRoute"]],
  ["TLS", ["TLSRoute"]],
  ["TCP", ["TCPRoute"]],
  ["UDP", ["UDPRoute"]],
]);

/**
 * Listeners can share a port only if they have the same protocol family. HTTPS and TLS are one family, because the
 * client's SNI distinguishes them.
 */
export const protocolFamily = (protocol: string): string => (protocol === "TLS" ? "HTTPS" : protocol);

/** The listeners of a Gateway, followed by those of `sets`. In a conflict, the earlier listener wins. */
export function listenersOf(
  gateway: Observed<Gateway>,
  sets: readonly Observed<ListenerSet>[],
  objects: GatewayObjects,
  owners?: HostOwners,
): ResolvedListener[] {
  const nodePortOf = createNodePortLookup(gateway, objects);
  const acceptedByPort = new Map<string, ResolvedListener[]>();
  const declaredListeners = [gateway, ...sets].flatMap((parent) =>
    parent.spec.listeners.map((spec) => ({ parent, spec })),
  );
  return declaredListeners.map(({ parent, spec }) => {
    const { namespace = "", uid } = parent.metadata;
    const { protocol, port } = spec;
    const id = `${uid}/${spec.name}`;
    const hostname = (spec.hostname ?? "").toLowerCase();
    const transport = protocol === "UDP" ? "UDP" : "TCP";
    const earlierListeners = acceptedByPort.get(`${port}/${transport}`) ?? [];
    const unsupportedProblem = unsupportedSettingCondition(spec);
    const ownershipConflict =
      owners?.allows(namespace, hostname, id) === false
        ? falseCondition("Accepted", "HostnameConflict", owners.rejectionMessage(namespace, hostname))
        : undefined;
    const conflict = unsupportedProblem
      ? undefined
      : (conflictWith(earlierListeners, protocol, hostname) ?? ownershipConflict);
    const { kinds, problem: kindsProblem } = supportedKinds(spec);
    const isPassthrough = protocol === "TLS" && spec.tls?.mode === "Passthrough";
    const { certificates, problem: tlsProblem } =
      protocolFamily(protocol) === "HTTPS" && !isPassthrough
        ? certificatesOf({ kind: parent === gateway ? "Gateway" : "ListenerSet", namespace }, spec, objects)
        : { certificates: [], problem: undefined };
    const { filter, problem: caProblem } = clientValidationOf(gateway, spec, objects);
    const noCaProblem =
      filter?.ca === "" ? falseCondition("Accepted", "NoValidCACertificate", caProblem?.message ?? "") : undefined;
    const referenceProblem = kindsProblem ?? tlsProblem ?? caProblem;
    const rejection = unsupportedProblem ?? conflict ?? noCaProblem;
    const isProgrammed = rejection === undefined && tlsProblem === undefined && kinds.length > 0;
    const hasOptions = Object.keys(spec.tls?.options ?? {}).length > 0;
    const listener: ResolvedListener = {
      id,
      gateway,
      parent,
      spec,
      port,
      transport,
      proxyPort: protocol === transport ? undefined : (nodePortOf(port) ?? port),
      awaitsNodePort: objects.hasAddressPool === true && nodePortOf(port) === undefined,
      hostname,
      isPassthrough,
      kinds,
      certificates,
      clientValidation: filter,
      // `isAccepted` deliberately ignores a missing CA, although the Accepted condition reports it. The code that
      // assigns hostnames to namespaces reads `isAccepted`, but does not load the CA ConfigMaps. To that code every CA
      // looks missing, so valid listeners would lose their hostnames.
      isAccepted: (unsupportedProblem ?? conflict) === undefined,
      isProgrammed,
      conditions: [
        rejection ??
          withAppendedMessage(
            trueCondition("Accepted"),
            hasOptions ? "tls.options are not supported and have no effect" : undefined,
          ),
        isProgrammed
          ? trueCondition("Programmed")
          : falseCondition("Programmed", conflict?.reason ?? "Invalid", (rejection ?? referenceProblem)?.message ?? ""),
        referenceProblem ?? trueCondition("ResolvedRefs"),
        conflict === undefined
          ? falseCondition("Conflicted", "NoConflicts", "")
          : trueCondition("Conflicted", conflict.reason, conflict.message),
      ],
    };
    if (listener.isAccepted) acceptedByPort.set(`${port}/${transport}`, [...earlierListeners, listener]);
    return listener;
  });
}

function unsupportedSettingCondition({ protocol, filters = [] }: Spec): GatewayCondition | undefined {
  if (!routeKinds.has(protocol)) {
    const supportedProtocols = [...routeKinds.keys()].join(", ");
    return falseCondition(
      "Accepted",
      "UnsupportedProtocol",
      `protocol ${protocol} is not supported: use one of ${supportedProtocols}`,
    );
  }
  // Reject a listener that has filters. Ignoring them would be unsafe, because a filter may enforce access control.
  return filters.length > 0
    ? falseCondition("Accepted", "UnsupportedValue", "listener filters are not supported")
    : undefined;
}

function conflictWith(
  earlier: readonly ResolvedListener[],
  protocol: string,
  hostname: string,
): GatewayCondition | undefined {
  const earlierProtocol = earlier[0]?.spec.protocol;
  if (earlierProtocol !== undefined && protocolFamily(earlierProtocol) !== protocolFamily(protocol))
    return falseCondition("Accepted", "ProtocolConflict", `an earlier listener uses this port for ${earlierProtocol}`);
  if (earlier.some((item) => item.hostname === hostname))
    return falseCondition("Accepted", "HostnameConflict", "an earlier listener has the same port and hostname");
  return undefined;
}

function supportedKinds({ protocol, allowedRoutes }: Spec): {
  readonly kinds: readonly RouteKind[];
  readonly problem: GatewayCondition | undefined;
} {
  const protocolKinds = routeKinds.get(protocol) ?? [];
  const requestedKinds = allowedRoutes?.kinds ?? [];
  if (requestedKinds.length === 0 || protocolKinds.length === 0)
    return { kinds: protocolKinds.map((kind) => ({ group: gatewayGroup, kind })), problem: undefined };
  const isKnown = ({ group = gatewayGroup, kind }: RouteKind) => group === gatewayGroup && protocolKinds.includes(kind);
  const unsupportedKinds = requestedKinds.filter((item) => !isKnown(item)).map(({ kind }) => kind);
  const message = `${unsupportedKinds.join(", ")}: protocol ${protocol} supports only ${protocolKinds.join(" and ")}`;
  return {
    kinds: requestedKinds.filter(isKnown).map(({ kind }) => ({ group: gatewayGroup, kind })),
    problem: unsupportedKinds.length === 0 ? undefined : falseCondition("ResolvedRefs", "InvalidRouteKinds", message),
  };
}

function certificatesOf(
  from: { readonly kind: string; readonly namespace: string },
  { tls }: Spec,
  objects: GatewayObjects,
): { readonly certificates: readonly ServedCertificate[]; readonly problem: GatewayCondition | undefined } {
  const reason = "InvalidCertificateRef";
  const invalid = (message: string) => ({ certificates: [], problem: falseCondition("ResolvedRefs", reason, message) });
  if (tls?.mode === "Passthrough") return invalid("tls.mode Passthrough needs the protocol TLS");
  const results = (tls?.certificateRefs ?? []).map((ref) => resolveCertificate(from, ref, reason, objects));
  if (results.length === 0) return invalid("tls.certificateRefs names no Secret");
  return { certificates: results.filter((item) => "key" in item), problem: results.find((item) => "reason" in item) };
}

/**
 * The maximum depth of a client certificate chain. The Gateway API sets no limit, so this only bounds the verification
 * work.
 */
const maxIntermediateCas = 8;

/**
 * Builds the client certificate filter from the Gateway's `tls.frontend`, which applies to the HTTPS listeners of the
 * Gateway and its ListenerSets.
 */
function clientValidationOf(
  { metadata: { namespace = "" }, spec: { tls } }: Observed<Gateway>,
  { protocol, port }: Spec,
  objects: GatewayObjects,
): { readonly filter?: ClientCertificateFilter; readonly problem?: GatewayCondition | undefined } {
  const { validation } =
    tls?.frontend?.perPort?.find((item) => item.port === port)?.tls ?? tls?.frontend?.default ?? {};
  if (protocol !== "HTTPS" || validation === undefined) return {};
  const from = { kind: "Gateway", namespace };
  const { ca, problem } = resolveCaBundle(from, validation.caCertificateRefs, "InvalidCACertificateKind", objects);
  // `verify: "any"` admits every client, with or without a valid certificate.
  const mode =
    validation.mode === "AllowInsecureFallback"
      ? ({ verify: "any" } as const)
      : ({ verify: "on", inHandshake: true } as const);
  return {
    filter: { type: "clientCertificate", ca, ...mode, depth: maxIntermediateCas, passCertificate: false },
    problem,
  };
}
