import type { Clock } from "../../../env/clock.ts";
import type { GrpcMethods } from "../../../protocols/grpc/grpc.ts";
import type { ClusterStore } from "../../cluster.ts";
import { clusterService } from "./cluster_service.ts";
import { concurrencyService, healthService } from "./concurrency_service.ts";
import { kvService } from "./kv_service.ts";
import { leaseService } from "./lease_service.ts";
import { withRequireLeader } from "./require_leader.ts";
import { watchService } from "./watch_service.ts";

/** All of etcd's services on a store: what gRPC and the JSON gateway serve. */
export function etcdServices(store: ClusterStore, clock: Clock): GrpcMethods {
  const calls: GrpcMethods = new Map([
    ...kvService(store),
    ...watchService({ store, clock }),
    ...leaseService(store),
    ...clusterService(store),
    ...concurrencyService(store),
    ...healthService(store, clock),
  ]);
  return withRequireLeader(calls, () => store.status().leaderId !== 0n, clock);
}
