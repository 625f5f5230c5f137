/** Sums up the health of an app's services. `wherry status`, `wherry apps` and the console all use it. Pure. */
import type { HealthState } from "./diagnosis.ts";

interface Workload {
  readonly kind: string;
  readonly status: { readonly state: HealthState };
}

/** An app has the first of these states that one of its workloads has. */
const stateOrder = ["down", "degraded", "failed", "starting", "stopped", "healthy", "idle", "completed"] as const;

export type AppHealthState = (typeof stateOrder)[number] | "partly stopped";

/** Nobody has stopped a scheduled command that has not run yet. */
export const workloadStateOf = ({ kind, status: { state } }: Workload) =>
  kind === "CronJob" && state === "stopped" ? "idle" : state;

export const worstFirst = <T extends Workload>(workloads: readonly T[]): T[] =>
  workloads.toSorted((a, b) => stateOrder.indexOf(workloadStateOf(a)) - stateOrder.indexOf(workloadStateOf(b)));

/** The state of the app that consists of these workloads. */
export function appStateOf(workloads: readonly Workload[]): AppHealthState {
  const [worst = "stopped", ...others] = worstFirst(workloads).map(workloadStateOf);
  if (!others.includes("healthy")) return worst;
  if (worst === "failed") return "degraded";
  return worst === "stopped" ? "partly stopped" : worst;
}
