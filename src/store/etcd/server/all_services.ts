import type { Clock } from "../../../env/clock.ts";
import type { GrpcMethods } from "../../../protocols/grpc/grpc.ts";
import type { ClusterStore } from "../../cluster.ts";
import { clusterService } from "./cluster_service.ts";
import { concurrencyService, healthService } from "./concurrency_service.ts";
import { kvService } from "./kv_service.ts";
import { leaseService } from "./lease_service.ts";
import { withRequireLeader } from "./require_leader.ts";
import { watchService } from "./watch_service.ts";

/** The handlers of all etcd services for a store, shared by the gRPC server and the JSON gateway. */
export function etcdServices(store: ClusterStore, clock: Clock): GrpcMethods {
  const handlers: GrpcMethods = new Map([
    ...kvService(store),
    ...watchService({ store, clock }),
    ...leaseService(store),
    ...clusterService(store),
    ...concurrencyService(store),
    ...healthService(store, clock),
  ]);
  return withRequireLeader(handlers, () => store.status().leaderId !== 0n, clock);
}
