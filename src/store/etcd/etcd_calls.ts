import type { Clock } from "../../env/clock.ts";
import type { GrpcMethods } from "../../protocols/grpc/grpc.ts";
import type { ClusterStore } from "../cluster.ts";
import { clusterCalls } from "./cluster_calls.ts";
import { kvCalls } from "./kv_calls.ts";
import { heedingLeader } from "./leader_heed.ts";
import { leaseCalls } from "./lease_calls.ts";
import { healthCalls, recipeCalls } from "./recipe_calls.ts";
import { watchCalls } from "./watch_calls.ts";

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
