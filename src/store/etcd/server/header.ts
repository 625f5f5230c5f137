import type { ClusterStore } from "../../cluster.ts";

/** etcd's ResponseHeader. */
export interface Header {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly revision: number;
  readonly raftTerm: number;
}

/** Builds a response header for `revision`, which defaults to the store's current revision. */
export function headerOf(store: ClusterStore, revision?: number): Header {
  const status = store.status();
  return {
    clusterId: status.clusterId,
    memberId: status.memberId,
    revision: revision ?? status.revision,
    raftTerm: status.term,
  };
}
