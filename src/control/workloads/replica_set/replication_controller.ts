import { replicationControllerKind } from "../../../kinds/core/replication_controller.ts";
import { mutableCopy } from "../../../kinds/kind.ts";
import type { ControlContext } from "../../context.ts";
import { runReplicaController } from "./reconcile.ts";

/**
 * Runs the ReplicaSet logic for ReplicationControllers, which differ mainly in that their selector is a plain map of
 * labels.
 */
export function runReplicationController(context: ControlContext, signal: AbortSignal): Promise<void> {
  return runReplicaController(
    {
      kind: replicationControllerKind,
      component: "replication-controller",
      asReplicaSet: (controller) => ({
        ...controller,
        spec: { ...controller.spec, selector: { matchLabels: controller.spec.selector } },
      }),
      dropUnsupportedStatusFields: ({ terminatingReplicas: _unsupported, ...status }) => status,
      withStatus: (controller, status) => ({ ...mutableCopy(controller), status }),
    },
    context,
    signal,
  );
}
