import { replicaSetKind } from "../../../kinds/apps/replica_set.ts";
import { mutableCopy } from "../../../kinds/kind.ts";
import type { ControlContext } from "../../context.ts";
import { runReplicaController } from "./reconcile.ts";

export function runReplicaSetController(context: ControlContext, signal: AbortSignal): Promise<void> {
  return runReplicaController(
    {
      kind: replicaSetKind,
      component: "replicaset-controller",
      asReplicaSet: (replicaSet) => replicaSet,
      dropUnsupportedStatusFields: (status) => status,
      withStatus: (replicaSet, status) => ({ ...mutableCopy(replicaSet), status }),
    },
    context,
    signal,
  );
}
