import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { composeSettingsAnnotation } from "../../../wherry_api/deploy/compose_settings.ts";
import { type GateRefusal, gateCondition } from "../../../wherry_api/deploy/gate.ts";
import type { LiveWorkload } from "./workloads.ts";

export const nowMs = Date.parse("2026-01-01T12:00:00Z");
export const webRef = { apiVersion: "apps/v1", kind: "Deployment", namespace: "shop", name: "web" };

/** Times are in seconds. Without any of these, the container runs and is not ready. */
export interface PodState {
  readonly readyFor?: number;
  /** The container is waiting for its restart, unless it is ready. */
  readonly crashedAgo?: number;
  readonly exit?: { readonly reason: string; readonly message?: string };
  readonly hasCompleted?: boolean;
  readonly waitingReason?: string;
  readonly isNodeLost?: boolean;
  readonly refusal?: GateRefusal;
}

const ago = (seconds: number) => new Date(nowMs - seconds * 1000).toISOString();
const settings = JSON.stringify({ containers: { web: { staysExited: "on-success" } } });

export function podWith(state: PodState): Observed<Pod> {
  const { readyFor, crashedAgo, exit, hasCompleted, waitingReason, isNodeLost, refusal } = state;
  const isReady = readyFor !== undefined;
  const reason = waitingReason ?? (crashedAgo === undefined || isReady ? undefined : "CrashLoopBackOff");
  const running = reason === undefined ? { running: { startedAt: ago(readyFor ?? 0) } } : { waiting: { reason } };
  const container = {
    state: hasCompleted ? { terminated: { exitCode: 0 } } : running,
    ...(crashedAgo !== undefined && {
      lastState: { terminated: { exitCode: 1, finishedAt: ago(crashedAgo), ...exit } },
    }),
    restartCount: Number(crashedAgo !== undefined),
  };
  const conditions = [
    { type: "ContainersReady", status: isReady || isNodeLost ? "True" : "False" },
    { type: "Ready", status: isReady ? "True" : "False", lastTransitionTime: ago(readyFor ?? 0) },
    ...(refusal ? [{ type: gateCondition, status: "False", ...refusal }] : []),
  ];
  return {
    metadata: { name: "web-1", annotations: { [composeSettingsAnnotation]: settings } },
    spec: { nodeName: "n1", containers: [] },
    status: { phase: hasCompleted ? "Succeeded" : "Running", conditions, containerStatuses: [container] },
  } as unknown as Observed<Pod>;
}

/** A Deployment with a port, whose current pods are in the given states. */
export function deploymentWith(states: readonly PodState[], oldPods: readonly PodState[] = []): LiveWorkload {
  const template = { spec: { containers: [{ name: "web", ports: [{ containerPort: 80 }] }] } };
  const status = {
    observedGeneration: 1,
    replicas: states.length + oldPods.length,
    updatedReplicas: states.length,
    availableReplicas: [...states, ...oldPods].filter(({ readyFor }) => readyFor !== undefined).length,
  };
  const pods = [...states, ...oldPods].map(podWith);
  const wanted = Math.max(1, states.length);
  return {
    ref: webRef,
    object: { kind: "Deployment", metadata: { generation: 1 }, spec: { replicas: wanted, template }, status },
    rollout: oldPods.length > 0 ? { state: "progressing", reason: "its pods are being replaced" } : undefined,
    health: {
      state: "starting",
      ready: status.availableReplicas,
      wanted,
      pods,
      failingPods: [],
    } as unknown as LiveWorkload["health"],
    currentPods: pods.slice(0, states.length),
  };
}
