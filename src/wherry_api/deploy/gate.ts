/** The readiness gate that keeps visitors from a Compose service's new pod. See apps/judge/gate/DESIGN.md. */
import { fieldOf, listAt } from "../../lib/record.ts";

export const gateCondition = "compose.wherry.io/Passed";

/** Why a candidate has not passed. "Starting" looks like a slow start, and "Failing" does not. */
export interface GateRefusal {
  readonly reason: "Starting" | "Failing" | "TryingOut";
  readonly message: string;
}

/** While a candidate has this state, its Services lead to it alone. */
export const tryingOut: GateRefusal = {
  reason: "TryingOut",
  message: "the app's domains are being checked through it",
};

const conditionOf = (pod: unknown, type = gateCondition) =>
  listAt(pod, "status", "conditions").find((one) => fieldOf(one, "type") === type);

export const hasReadyContainers = (pod: unknown): boolean =>
  fieldOf(conditionOf(pod, "ContainersReady"), "status") === "True";

const canServe = (pod: unknown) =>
  hasReadyContainers(pod) && fieldOf(pod, "metadata", "deletionTimestamp") === undefined;

export const isTriedOut = (pod: unknown): boolean => gateRefusalOf(pod)?.reason === "TryingOut" && canServe(pod);

/** On a pod whose gate has the reason "Replacing": the name of the old pod. */
export const replacesAnnotation = "compose.wherry.io/replaces";

/** Versions before 0.6.0 stored the old pod only after these words. A replacement may outlast an upgrade. */
const replacingText = "it replaces the pod ";

/** The state of an open gate whose pod keeps all traffic after its tryout, until the pod `old` stops. */
export const replacing = (old: string) => ({ reason: "Replacing", message: replacingText + old });

function replacedPodOf(pod: unknown): unknown {
  const condition = conditionOf(pod);
  if (fieldOf(condition, "reason") !== "Replacing") return undefined;
  const nameInMessage = String(fieldOf(condition, "message")).replace(replacingText, "");
  return fieldOf(pod, "metadata", "annotations", replacesAnnotation) ?? nameInMessage;
}

const hasRestarted = (pod: unknown) =>
  listAt(pod, "status", "containerStatuses").some((one) => fieldOf(one, "restartCount") !== 0);

/** Returns those of a Service's pods to which it leads alone. Usually there are none. */
export function exclusivePods<T>(pods: readonly T[]): T[] {
  if (pods.some(isTriedOut)) return pods.filter(isTriedOut);
  return pods.filter((pod) => {
    const name = replacedPodOf(pod);
    if (name === undefined || !canServe(pod) || hasRestarted(pod)) return false;
    return pods.some((old) => fieldOf(old, "metadata", "name") === name && canServe(old));
  });
}

/** Whether the pod has the gate, and has not passed it. */
export const isCandidate = (pod: unknown): boolean =>
  listAt(pod, "spec", "readinessGates").some((one) => fieldOf(one, "conditionType") === gateCondition) &&
  fieldOf(conditionOf(pod), "status") !== "True";

/** Undefined if the pod has passed, or has not been checked yet. */
export function gateRefusalOf(pod: unknown): GateRefusal | undefined {
  const condition = conditionOf(pod);
  if (fieldOf(condition, "status") !== "False") return undefined;
  const stored = fieldOf(condition, "reason");
  const reason = stored === "Failing" || stored === "TryingOut" ? stored : "Starting";
  return { reason, message: String(fieldOf(condition, "message") ?? "") };
}

export const gateRefusalText = ({ message }: GateRefusal): string =>
  `its new version was kept from visitors, because ${message}`;
