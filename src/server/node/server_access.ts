/** Connects the node components of a server to its own API. */

import { namespaceKind } from "../../kinds/core/namespace.ts";
import { imagesNamedByWorkloads } from "../../node/images/workload_images.ts";
import type { ApiServer } from "../api/api_server.ts";
import type { Config } from "../config/config.ts";
import type { Datastore } from "../members/membership.ts";
import { serverPortsOf } from "../process/server_ports.ts";
import type { PodCidrs } from "../records/pod_cidrs.ts";
import type { Rpc } from "../rpc/open_rpc.ts";
import type { NodeAccess } from "./node_access.ts";
import { serverImagePeers } from "./server_images.ts";

export interface LocalApi {
  readonly api: ApiServer;
  readonly datastore: Datastore;
  readonly podCidrs: PodCidrs;
  readonly rpc: Rpc;
  readonly apiPort: number;
  readonly clusterUid: string;
}

export function serverAccess(
  { api, datastore, rpc, podCidrs, apiPort, clusterUid }: LocalApi,
  config: Config,
): NodeAccess {
  const { store, servers } = datastore;
  return {
    clusterUid,
    kubeletClient: api.clientOf(`system:node:${config.nodeName}`, "system:nodes"),
    proxyClient: api.clientOf("system:kube-proxy"),
    storageClient: api.clientOf("system:wherry:local-path"),
    policyClient: api.admin,
    client: api.admin,
    imagePeers: serverImagePeers(rpc, servers),
    imagesNamedByWorkloads: (images) => imagesNamedByWorkloads(api.admin, images),
    localServer: { apiPort, ports: serverPortsOf(config, apiPort) },
    podCidr: () => podCidrs.allocate(config.nodeName),
    // A server may keep its load balancer addresses only while it can reach a quorum. Check that with a linearizable
    // read, which fails without a quorum. The read normally goes to the local store. If the local disk is full, that
    // store rejects reads, so use `api.admin`, which then sends requests to the server at `failoverUrl`.
    confirmQuorum: () =>
      servers.failoverUrl() === undefined
        ? store.range({ key: new Uint8Array([0]), countOnly: true })
        : api.admin.get(namespaceKind, { name: "default" }),
    otherServerUrls: () => servers.otherUrls(),
    storeRevision: () => store.status().revision,
    requestMetrics: () => api.requestMetrics.families(),
  };
}
