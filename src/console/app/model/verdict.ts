/** Names the state that `wherry status` gives an app, for the console's badges. Pure. */
import { type AppHealthState, appStateOf } from "../../../health/diagnosis/app_state.ts";

const verdicts = {
  down: "down",
  degraded: "degraded",
  failed: "failed",
  starting: "starting",
  healthy: "running",
  idle: "running",
  "partly stopped": "partlyStopped",
  stopped: "stopped",
  completed: "completed",
} as const satisfies Record<AppHealthState, string>;

export type Verdict = (typeof verdicts)[AppHealthState];

export const verdictOf = (apps: Parameters<typeof appStateOf>[0]): Verdict => verdicts[appStateOf(apps)];

/** An app with a fault counts too, unless the fault has taken it down. */
export const isRunning = (apps: Parameters<typeof appStateOf>[0]): boolean =>
  ["running", "degraded", "partlyStopped"].includes(verdictOf(apps));
