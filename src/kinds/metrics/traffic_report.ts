/** Traffic between workloads in the cluster: each node's report, and the API's aggregate. */
import { z } from "zod";

/** What one node saw in the last two minutes. */
export const NodeTraffic = z.object({
  /** Over so long bytes and requests were counted: none at the first look. */
  seconds: z.number(),
  calls: z.array(
    z.object({
      /** A pod's address; or "outside", or "node": the machine itself. */
      from: z.string(),
      /** A Service's address or a pod's. */
      to: z.string(),
      port: z.number(),
      /** Where the caller was led to, when that is a pod. */
      endpoint: z.string().optional(),
      /** Open now, or ended within the last two minutes. */
      connections: z.number(),
      /** Both ways. */
      bytes: z.number(),
    }),
  ),
  /** Through Ingresses and Gateways. */
  requests: z.array(z.object({ namespace: z.string(), service: z.string(), requests: z.number(), bytes: z.number() })),
});
export type NodeTraffic = z.infer<typeof NodeTraffic>;

/** Of the kubelet's API. */
export const nodeTrafficPath = "/wherry/v1/traffic";

/** One end of a call. */
export type TrafficPeer =
  /** A workload; or a Service without pods of its own, as the API's. */
  | { readonly kind: string; readonly namespace: string; readonly name: string }
  /** "hidden": in a namespace whose pods the asker may not see. */
  | { readonly kind: "outside" | "node" | "hidden" };

export interface TrafficFlow {
  readonly from: TrafficPeer;
  readonly to: TrafficPeer;
  /** Within two minutes. Of HTTP through an Ingress there are requests instead. */
  readonly connections: number;
  readonly bytesPerSecond: number;
  readonly requestsPerSecond?: number;
}

export interface ClusterTraffic {
  /** As with NodeTraffic. */
  readonly seconds: number;
  readonly calls: readonly TrafficFlow[];
  /** Nodes that said nothing. */
  readonly silent: readonly string[];
}
