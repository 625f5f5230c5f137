import { replicationControllerKind } from "../../../kinds/core/replication_controller.ts";
import { editable } from "../../../kinds/kind.ts";
import type { ControlContext } from "../../context.ts";
import { reconcileReplicas } from "./reconcile.ts";

/** A ReplicationController is a ReplicaSet whose selector is a map of labels. */
export function runReplicationController(context: ControlContext, signal: AbortSignal): Promise<void> {
  return reconcileReplicas(
    {
      kind: replicationControllerKind,
      component: "replication-controller",
      asReplicaSet: (controller) => ({
        ...controller,
        spec: { ...controller.spec, selector: { matchLabels: controller.spec.selector } },
      }),
      supportedStatus: ({ terminatingReplicas: _unknown, ...status }) => status,
      withStatus: (controller, status) => ({ ...editable(controller), status }),
    },
    context,
    signal,
  );
}
