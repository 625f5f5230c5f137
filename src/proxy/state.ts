import type { ClusterRecords } from "../dns/cluster_records.ts";
import type { HttpState } from "../ingress/http_state.ts";
import type { HttpMetrics } from "./http_metrics.ts";

/**
 * The desired state that the control plane sends to the proxy process. It is always complete, so there are no deltas to
 * lose, and it is small, because a cluster has one to three servers. It is versioned, because a running proxy outlives
 * an upgrade of the control plane. The proxy saves the last state in a file, so that it can restart without the control
 * plane.
 */
export interface ProxyState {
  readonly version: 1;
  /** Grows with each state of one control-plane run; only for logs and acknowledgements. */
  readonly generation: number;
  readonly serviceCidr: string;
  /**
   * The ClusterIPs from additional ServiceCIDRs. Only addresses in use are listed, so that a range that overlaps the
   * host's network cannot cut the node off. Absent: there are none.
   */
  readonly otherClusterIps?: readonly string[];
  readonly clusterCidr: string;
  readonly nodePortRange: { readonly from: number; readonly to: number };
  /** One that has not changed is the same object as in the state before. */
  readonly listeners: readonly Listener[];
  /** Endpoints on this node: who of them calls its own Service has to hear the answer from the node. Absent: none. */
  readonly ownEndpoints?: readonly string[];
  /** Calls to them stay with the machine's programs, though a listener has the port on every address. Absent: there are none. */
  readonly keptPorts?: readonly HostListeningPort[];
  /** Node ports at which load balancers ask whether this node has endpoints. Absent: there are none. */
  readonly healthChecks?: readonly HealthCheck[];
  /** What the proxy answers as the cluster's DNS server. Absent: it is none. */
  readonly names?: ClusterRecords;
  /** What it serves as HTTP, for Ingresses and Gateways. Absent: nothing. */
  readonly http?: HttpState;
}

/** Of a Service with externalTrafficPolicy Local. */
export interface HealthCheck {
  readonly port: number;
  readonly namespace: string;
  readonly name: string;
  /** Ready ones on this node. */
  readonly localEndpoints: number;
}

/** Where a program of the machine itself is reached. */
export interface HostListeningPort {
  readonly protocol: "TCP" | "UDP";
  /** IPv4; 0.0.0.0 is each of the machine's. */
  readonly address: string;
  readonly port: number;
}

/** One frontend (an address or every address of the node, and a port) and the endpoints behind it. */
export interface Listener {
  /**
   * "namespace/name:portName/TCP", plus "/node" for a NodePort, "/at/ADDRESS" for an address from outside, "/host" for a host port of the pod of
   * that name: stable over changes of its endpoints.
   */
  readonly key: string;
  readonly protocol: "TCP" | "UDP";
  /** "clusterIP": on one address, whoever's it is. "nodePort": on every address of the node. */
  readonly frontend:
    | { readonly type: "clusterIP"; readonly address: string; readonly port: number }
    | { readonly type: "nodePort"; readonly port: number };
  /** Absent, as states of earlier versions have it: "cluster" on one address, "outside" on every one. */
  readonly exposure?: Exposure;
  /** Those that get new connections. Connections to one that has left are not cut: they drain. */
  readonly endpoints: readonly EndpointAddress[];
  /** With exposure "local": for callers that are pods, or the node itself. */
  readonly inside?: readonly EndpointAddress[];
  /** Without endpoints its callers hear nothing, instead of being refused: other nodes have some. */
  readonly isSilent?: true;
  /** sessionAffinity ClientIP: a client keeps its endpoint until it was silent for so long. Seconds; absent: none. */
  readonly affinitySeconds?: number;
  /** IPv4 networks; others are not heard. Absent: everybody is. */
  readonly sources?: readonly string[];
  /**
   * Forwards every protocol and port of the address that no other listener has, to the same port of an endpoint. The
   * listener's protocol and ports are placeholders. Only the kernel can do this.
   */
  readonly otherPorts?: true;
  /** What only the proxy in user space does. Absent: the kernel carries it, where it can. */
  readonly relay?: RelayOptions;
}

/**
 * Who calls there, and whose address the endpoints see. "cluster": pods keep theirs, others come as the node. "outside": all come as the node, for
 * the endpoint may be on another one, and answers have to come back this way. "local" (externalTrafficPolicy Local): callers from outside keep theirs and reach
 * only endpoints of this node; pods, and the node as itself, reach `inside`. "host": all keep theirs.
 */
export type Exposure = "cluster" | "outside" | "local" | "host";

export interface RelayOptions {
  /** Absent: in turn. */
  readonly balance?: "leastConnections";
  /** HAProxy's PROXY protocol of that version, before the client's first byte. */
  readonly proxyProtocol?: 1 | 2;
  /** At a time, on this node; more wait for none: they are reset. */
  readonly maxConnections?: number;
}

export interface EndpointAddress {
  readonly address: string;
  readonly port: number;
}

/** The control plane's end of the control socket. */
export interface ProxyLink {
  /** Resolves when the proxy has carried the state out: a kubelet that waits for it may then end a container. */
  apply(state: ProxyState): Promise<void>;
  /** Of the ports in `http`; one with a problem takes no clients. Absent: all are open. */
  status?(): Promise<{
    readonly http?: { readonly listeners: readonly { readonly port: number; readonly problem?: string }[] };
  }>;
  /** What happened on routes of HTTP, by their keys. */
  figures?(): Promise<Readonly<Record<string, HttpMetrics>>>;
}
