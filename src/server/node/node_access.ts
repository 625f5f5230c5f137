import type { Client } from "../../client/client.ts";
import type { MetricFamily } from "../../lib/prometheus_text.ts";
import type { ImagePeers } from "../../node/images/peers.ts";
import type { RelaySource } from "../../proxy/relay_plan.ts";

/**
 * The API clients and cluster information for a node's components. On a server, each component has a separate identity
 * and calls the API in process. On an agent, all components use the agent's identity and call a server.
 */
export interface NodeAccess {
  readonly clusterUid: string;
  /** The kubelet's client, with the identity system:node:NAME. */
  readonly kubeletClient: Client;
  /** The proxy's client, for Services, EndpointSlices and Nodes. */
  readonly proxyClient: Client;
  /** The local-path provisioner's client. */
  readonly storageClient: Client;
  /**
   * The client for NetworkPolicy enforcement. Pods on other nodes might be returned with only their labels, addresses
   * and ports.
   */
  readonly policyClient: Client;
  /**
   * The client for everything else: DNS records, Ingresses, load balancer addresses, and the volumes for a Dockerfile's
   * VOLUME paths.
   */
  readonly client: Client;
  /** The other nodes from which this node can download images. */
  readonly imagePeers: ImagePeers;
  /** The API port and all other TCP ports of the server process on this host. Undefined on an agent. */
  readonly localServer: { readonly apiPort: number; readonly ports: readonly number[] } | undefined;
  /** The relay's record and key. Absent on an agent, which never dials the relay. */
  readonly relay?: RelaySource;
  /** Returns those of the images that the cluster's workloads name. */
  imagesNamedByWorkloads(images: readonly string[], signal: AbortSignal): Promise<readonly string[]>;
  /** This node's part of the cluster CIDR. */
  podCidr(): Promise<string>;
  /** Resolves if a quorum of servers is reachable from this node. */
  confirmQuorum(): Promise<unknown>;
  /** The URLs of the servers on other hosts. */
  otherServerUrls(): readonly string[];
  /** The store's revision; 0 on an agent. */
  storeRevision(): number;
  /** The metrics of the clients above. */
  requestMetrics(): readonly MetricFamily[];
}
