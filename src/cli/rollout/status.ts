import type { DaemonSet } from "../../kinds/apps/daemon_set.ts";
import type { Deployment } from "../../kinds/apps/deployment.ts";
import type { StatefulSet } from "../../kinds/apps/stateful_set.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { Workload } from "./workload.ts";

export interface RolloutState {
  readonly text: string;
  readonly done: boolean;
}

/**
 * Returns a rollout's progress, with kubectl's messages. Throws if the rollout has failed, or if the strategy is not
 * RollingUpdate.
 */
export function rolloutState(workload: Workload): RolloutState {
  if (workload.type === "Deployment") return deploymentState(workload.object);
  const { updateStrategy } = workload.object.spec;
  if (updateStrategy?.type !== "RollingUpdate")
    throw new Error("rollout status is only available for RollingUpdate strategy type");
  return workload.type === "DaemonSet" ? daemonSetState(workload.object) : statefulSetState(workload.object);
}

function deploymentState({ metadata, spec, status }: Observed<Deployment>): RolloutState {
  const name = JSON.stringify(metadata.name);
  if ((metadata.generation ?? 0) > (status.observedGeneration ?? 0))
    return { text: "Waiting for deployment spec update to be observed...", done: false };
  const progressing = status.conditions?.find(({ type }) => type === "Progressing");
  if (progressing?.reason === "ProgressDeadlineExceeded")
    throw new Error(`deployment ${name} exceeded its progress deadline`);
  const waiting = `Waiting for deployment ${name} rollout to finish`;
  const desired = spec.replicas ?? 1;
  const { replicas = 0, updatedReplicas = 0, availableReplicas = 0 } = status;
  if (updatedReplicas < desired)
    return { text: `${waiting}: ${updatedReplicas} out of ${desired} new replicas have been updated...`, done: false };
  if (replicas > updatedReplicas)
    return { text: `${waiting}: ${replicas - updatedReplicas} old replicas are pending termination...`, done: false };
  if (availableReplicas < updatedReplicas)
    return {
      text: `${waiting}: ${availableReplicas} of ${updatedReplicas} updated replicas are available...`,
      done: false,
    };
  return { text: `deployment ${name} successfully rolled out`, done: true };
}

function daemonSetState({ metadata, status }: Observed<DaemonSet>): RolloutState {
  const name = JSON.stringify(metadata.name);
  if ((metadata.generation ?? 0) > (status.observedGeneration ?? 0))
    return { text: "Waiting for daemon set spec update to be observed...", done: false };
  const waiting = `Waiting for daemon set ${name} rollout to finish`;
  const { desiredNumberScheduled: desired = 0, updatedNumberScheduled: updated = 0, numberAvailable = 0 } = status;
  if (updated < desired)
    return { text: `${waiting}: ${updated} out of ${desired} new pods have been updated...`, done: false };
  if (numberAvailable < desired)
    return { text: `${waiting}: ${numberAvailable} of ${desired} updated pods are available...`, done: false };
  return { text: `daemon set ${name} successfully rolled out`, done: true };
}

function statefulSetState({ metadata, spec, status }: Observed<StatefulSet>): RolloutState {
  const { observedGeneration = 0, readyReplicas = 0, updatedReplicas = 0, currentReplicas = 0 } = status;
  if (observedGeneration === 0 || (metadata.generation ?? 0) > observedGeneration)
    return { text: "Waiting for statefulset spec update to be observed...", done: false };
  const desired = spec.replicas ?? 1;
  if (readyReplicas < desired)
    return { text: `Waiting for ${desired - readyReplicas} pods to be ready...`, done: false };
  const rollingUpdate = spec.updateStrategy?.rollingUpdate;
  if (rollingUpdate !== undefined) {
    const toUpdate = desired - (rollingUpdate.partition ?? 0);
    const progress = `${updatedReplicas} out of ${toUpdate} new pods have been updated...`;
    if (updatedReplicas < toUpdate)
      return { text: `Waiting for partitioned roll out to finish: ${progress}`, done: false };
    return { text: `partitioned roll out complete: ${updatedReplicas} new pods have been updated...`, done: true };
  }
  const { updateRevision, currentRevision } = status;
  if (updateRevision !== currentRevision)
    return {
      text: `waiting for statefulset rolling update to complete ${updatedReplicas} pods at revision ${updateRevision}...`,
      done: false,
    };
  return {
    text: `statefulset rolling update complete ${currentReplicas} pods at revision ${currentRevision}...`,
    done: true,
  };
}
