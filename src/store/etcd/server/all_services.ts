import type { Clock } from "../../../env/clock.ts";
import type { GrpcMethods } from "../../../protocols/grpc/grpc.ts";
import type { ClusterStore } from "../../cluster.ts";
import { clusterCalls } from "./cluster_service.ts";
import { healthCalls, recipeCalls } from "./concurrency_service.ts";
import { kvCalls } from "./kv_service.ts";
import { leaseCalls } from "./lease_service.ts";
import { heedingLeader } from "./require_leader.ts";
import { watchCalls } from "./watch_service.ts";

/** All of etcd's services on a store: what gRPC and the JSON gateway serve. */
export function etcdCalls(store: ClusterStore, clock: Clock): GrpcMethods {
  const calls: GrpcMethods = new Map([
    ...kvCalls(store),
    ...watchCalls({ store, clock }),
    ...leaseCalls(store),
    ...clusterCalls(store),
    ...recipeCalls(store),
    ...healthCalls(store, clock),
  ]);
  return heedingLeader(calls, () => store.status().leaderId !== 0n, clock);
}
