import type { Client } from "../../client/client.ts";
import type { Family } from "../../lib/prometheus_text.ts";
import type { ImagePeers } from "../../node/images/peers.ts";

/**
 * How the components of a node reach the cluster. On a server, each has an identity of its own and calls the API in
 * process. On an agent, all have the agent's identity and call a server.
 */
export interface NodeAccess {
  readonly clusterUid: string;
  /** For the kubelet, with the identity system:node:NAME. */
  readonly kubeletClient: Client;
  /** For Services, EndpointSlices and Nodes. */
  readonly proxyClient: Client;
  /** For the local-path provisioner. */
  readonly storageClient: Client;
  /** For NetworkPolicies. It may see only the labels, addresses and ports of other nodes' pods. */
  readonly policyClient: Client;
  /** For everything else: DNS records, Ingresses, load balancer addresses and image volumes. */
  readonly client: Client;
  readonly imagePeers: ImagePeers;
  /** The API server on this host and all TCP ports of its process; undefined on an agent. */
  readonly localServer: { readonly apiPort: number; readonly ports: readonly number[] } | undefined;
  /** This node's part of the cluster CIDR. */
  podCidr(): Promise<string>;
  /** Resolves if a quorum of servers is reachable from this node. */
  confirmQuorum(): Promise<unknown>;
  /** The URLs of the servers on other hosts. */
  otherServers(): readonly string[];
  /** The store's revision; 0 on an agent. */
  revision(): number;
  /** The metrics of the clients above. */
  requestMetrics(): readonly Family[];
}
