import type { ClusterRecords } from "../dns/cluster_records.ts";
import type { HttpState } from "../ingress/http_state.ts";
import type { PathAnswers, PathAnswersQuery } from "../wherry_api/networking/path_answers.ts";
import type { ProxyLinkStatus } from "../wherry_api/networking/relay_change.ts";
import type { Flush } from "./flushes.ts";
import type { HttpMetrics } from "./http_metrics.ts";
import type { Probe, ProbeResult } from "./probe.ts";
import type { RelayState } from "./relay_state.ts";
import type { RequestCounts } from "./request_counts.ts";

/**
 * The complete desired state of the proxy process, which the control plane sends either in full or as a change to the
 * previous state. The format is versioned, because a running proxy outlives an upgrade of the control plane. The proxy
 * saves the last state in a file, so that it can restart without the control plane.
 */
export interface ProxyState {
  readonly version: 1;
  /**
   * A sequence number that increases with each new state, and starts over when the control plane restarts. It is used
   * only in logs and acknowledgements.
   */
  readonly generation: number;
  readonly serviceCidr: string;
  /**
   * The ClusterIPs from additional ServiceCIDRs. They are listed individually, because a ServiceCIDR might overlap the
   * host's network. Intercepting the entire range would then make the node unreachable.
   */
  readonly otherClusterIps?: readonly string[];
  readonly clusterCidr: string;
  readonly nodePortRange: { readonly from: number; readonly to: number };
  /** The Service and host port listeners. An unchanged listener is the same object as in the previous state. */
  readonly listeners: readonly Listener[];
  /**
   * The IPs of the endpoints on this node. A connection from such an endpoint to itself through its Service (hairpin)
   * must be masqueraded.
   */
  readonly ownEndpoints?: readonly string[];
  /**
   * Sockets of host processes that must stay reachable. Traffic to them is not forwarded, even if a listener uses the
   * same port on all addresses.
   */
  readonly keptPorts?: readonly HostListeningPort[];
  /** The node ports at which load balancers check whether this node has endpoints. */
  readonly healthChecks?: readonly HealthCheck[];
  /**
   * The ports that are published over IPv6. They are not `listeners`, which a version before 0.2.0 would open for IPv4.
   */
  readonly ipv6Ports?: readonly Ipv6Port[];
  /** The records of the cluster DNS server. If absent, the proxy does not serve DNS. */
  readonly names?: ClusterRecords;
  /** The configuration for Ingresses and Gateways. If absent, the proxy serves no HTTP. */
  readonly http?: HttpState;
  /** Only a server of a cluster with an active relay has this. */
  readonly publicRelay?: RelayState;
}

/** A port on the node's IPv6 addresses, which a relay forwards to pods. */
export interface Ipv6Port extends Pick<Listener, "protocol" | "endpoints" | "affinitySeconds" | "relay"> {
  readonly port: number;
  /** Lists of IPv6 CIDRs. A client must be in every list. */
  readonly allowLists: readonly (readonly string[])[];
  /** The addresses on which host processes have this port. */
  readonly keptAddresses: readonly string[];
}

/** The health check of a Service with externalTrafficPolicy Local. */
export interface HealthCheck {
  readonly port: number;
  readonly namespace: string;
  readonly name: string;
  /** The number of ready endpoints on this node. */
  readonly localEndpoints: number;
}

/** A socket on which a host process listens. */
export interface HostListeningPort {
  readonly protocol: "TCP" | "UDP";
  /** An IPv4 address. 0.0.0.0 means all addresses of the host. */
  readonly address: string;
  readonly port: number;
}

/** A frontend (a port on one or all addresses of the node) and its endpoints. */
export interface Listener {
  /**
   * Identifies the listener, regardless of its endpoints. The format is "namespace/name:portName/TCP", with an optional
   * suffix:
   * - "/node" for a node port;
   * - "/at/ADDRESS" for an external address;
   * - "/local" for a port that is served only at 127.0.0.1;
   * - "/host" for a host port, where `name` is the pod's name.
   */
  readonly key: string;
  readonly protocol: "TCP" | "UDP";
  /**
   * The address and port that clients connect to. The type names are broader than in Kubernetes:
   * - "clusterIP": a port on one specific address, such as a ClusterIP or an external IP.
   * - "nodePort": a port on every address of the node.
   */
  readonly frontend:
    | { readonly type: "clusterIP"; readonly address: string; readonly port: number }
    | { readonly type: "nodePort"; readonly port: number };
  /** Determines the source IP that endpoints see. The default is "cluster". */
  readonly exposure?: Exposure;
  /** The endpoints that get new connections. Connections to a removed endpoint drain. */
  readonly endpoints: readonly EndpointAddress[];
  /** The endpoints for clients inside the cluster (pods and the node itself). Set only if `exposure` is "local". */
  readonly inside?: readonly EndpointAddress[];
  /**
   * Whether to drop packets silently instead of rejecting them. Set if the traffic policy is Local and only other nodes
   * have endpoints.
   */
  readonly isSilent?: true;
  /** The idle timeout of sessionAffinity ClientIP. If absent, there is no session affinity. */
  readonly affinitySeconds?: number;
  /**
   * The IPv4 CIDRs of the allowed clients. Packets from other clients are dropped. If absent, all clients are allowed.
   */
  readonly sources?: readonly string[];
  /**
   * Marks a catch-all listener. It handles all traffic to its address that no other listener handles, whatever the
   * protocol or port. The destination port is not rewritten, so this listener's `protocol` and port numbers are
   * placeholders. Requires in-kernel forwarding.
   */
  readonly otherPorts?: true;
  /** Features that require the userspace proxy. If absent, the kernel forwards the traffic where it can. */
  readonly relay?: RelayOptions;
}

/**
 * Determines the source IP that endpoints see.
 * - "cluster": pods keep their IP, and other clients are masqueraded.
 * - "outside": all clients are masqueraded, because replies from another node must return through this one.
 * - "local" (externalTrafficPolicy Local): external clients keep their IP and reach only this node's endpoints. Pods
 * and the node reach the endpoints in `Listener.inside`.
 * - "host": all clients keep their IP.
 */
export type Exposure = "cluster" | "outside" | "local" | "host";

export interface RelayOptions {
  /** The default is round robin. */
  readonly balance?: "leastConnections";
  /** Sends a PROXY protocol header of this version before the client's first byte. */
  readonly proxyProtocol?: 1 | 2;
  /** The limit of concurrent connections on this node. Further connections are reset. */
  readonly maxConnections?: number;
}

export interface EndpointAddress {
  readonly address: string;
  readonly port: number;
}

/** The control plane's end of the control socket. */
export interface ProxyLink {
  /** Resolves when the proxy has applied the state. The kubelet can then safely stop a removed endpoint's container. */
  apply(state: ProxyState): Promise<void>;
  /**
   * Returns the status of the HTTP ports. A port with a `problem` is not open. If a link does not implement this
   * method, all ports count as open.
   */
  status?(): Promise<{
    readonly http?: {
      readonly listeners: readonly { readonly port: number; readonly problem?: string }[];
      readonly busyServices?: readonly string[];
      readonly heldRequests?: number;
    };
    readonly publicRelay?: ProxyLinkStatus;
  }>;
  /** The HTTP metrics, by route key. */
  httpMetrics?(): Promise<Readonly<Record<string, HttpMetrics>>>;
  /** Returns the requests since the last call. */
  takeRequests?(): Promise<readonly RequestCounts[]>;
  /** Throws if the proxy cannot be asked. */
  pathAnswers?(query: PathAnswersQuery): Promise<readonly PathAnswers[]>;
  /** Throws if the proxy cannot be asked. */
  probe?(probe: Probe): Promise<ProbeResult>;
  /** Answers the flushes of this proxy and of retired ones, until `signal` is aborted. */
  serveFlushes?(flush: Flush, signal: AbortSignal): void;
}
