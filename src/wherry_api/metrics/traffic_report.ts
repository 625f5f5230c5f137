/** Traffic between workloads in the cluster: each node's report, and the API's aggregate. */
import { z } from "zod";

/** The traffic that one node observed in the last two minutes. */
export const NodeTraffic = z.object({
  /** The interval over which bytes and requests were counted. It is 0 for the first sample. */
  seconds: z.number(),
  /** The observed flows. */
  calls: z.array(
    z.object({
      /** A pod's IP, "outside", or "node" for the host itself. */
      from: z.string(),
      /** The IP of a Service or a pod. */
      to: z.string(),
      port: z.number(),
      /** The pod IP that the connection was forwarded to, if any. */
      endpoint: z.string().optional(),
      /** The connections that are open, or were closed within the last two minutes. */
      connections: z.number(),
      /** The total of both directions. */
      bytes: z.number(),
    }),
  ),
  /** HTTP requests through Ingresses and Gateways. */
  requests: z.array(z.object({ namespace: z.string(), service: z.string(), requests: z.number(), bytes: z.number() })),
});
export type NodeTraffic = z.infer<typeof NodeTraffic>;

/** The path at which a kubelet serves its `NodeTraffic`. */
export const nodeTrafficPath = "/wherry/v1/traffic";

/** The source or destination of a flow. */
export type TrafficPeer =
  /** A workload, or a Service that has no pods, such as `kubernetes`. */
  | { readonly kind: string; readonly namespace: string; readonly name: string }
  /**
   * "outside" is a peer outside the cluster, and "node" is a host. "hidden" is a peer in a namespace where the user may
   * not view pods.
   */
  | { readonly kind: "outside" | "node" | "hidden" };

export interface TrafficFlow {
  readonly from: TrafficPeer;
  readonly to: TrafficPeer;
  /**
   * The number of connections in the last two minutes. For HTTP traffic through an Ingress, see `requestsPerSecond`
   * instead.
   */
  readonly connections: number;
  readonly bytesPerSecond: number;
  readonly requestsPerSecond?: number;
}

export interface ClusterTraffic {
  /** The interval over which bytes and requests were counted, in seconds. */
  readonly seconds: number;
  readonly calls: readonly TrafficFlow[];
  /** The nodes that did not respond. */
  readonly silent: readonly string[];
}
