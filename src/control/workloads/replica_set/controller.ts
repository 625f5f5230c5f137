import { replicaSetKind } from "../../../kinds/apps/replica_set.ts";
import { editable } from "../../../kinds/kind.ts";
import type { ControlContext } from "../../context.ts";
import { reconcileReplicas } from "./reconcile.ts";

export function runReplicaSetController(context: ControlContext, signal: AbortSignal): Promise<void> {
  return reconcileReplicas(
    {
      kind: replicaSetKind,
      component: "replicaset-controller",
      asReplicaSet: (replicaSet) => replicaSet,
      supportedStatus: (status) => status,
      withStatus: (replicaSet, status) => ({ ...editable(replicaSet), status }),
    },
    context,
    signal,
  );
}
