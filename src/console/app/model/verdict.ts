/** Sums up the health of a project's services. The functions here are pure. */
import type { App } from "./apps.ts";

export type Verdict = "down" | "failing" | "starting" | "running" | "partlyStopped" | "stopped" | "completed";

export function verdictOf(
  apps: readonly { readonly typeName: string; readonly status: Pick<App["status"], "state"> }[],
): Verdict {
  // A scheduled command is idle between its runs, and only its failure says something about the project.
  const states = apps.flatMap(({ typeName, status: { state } }) =>
    typeName === "cronjob" && state !== "failed" ? [] : state,
  );
  if (states.includes("down")) return "down";
  if (states.includes("degraded") || states.includes("failed")) return "failing";
  if (states.includes("starting")) return "starting";
  if (states.includes("stopped")) return states.includes("healthy") ? "partlyStopped" : "stopped";
  return states.includes("completed") && !states.includes("healthy") ? "completed" : "running";
}
