import { sleep } from "../../env/clock.ts";
import type { PodContext } from "../pod/worker_context.ts";
import { runHandler } from "../probes/handlers.ts";
import type { AnyContainer } from "./environment.ts";

/**
 * The timeout for a lifecycle hook, so that a hung hook cannot block its pod forever. It is a constant because the pod
 * spec has no such setting.
 */
export const hookTimeoutMs = 600_000;

/** Runs a container's postStart or preStop hook. If the hook fails, `message` gives the reason. */
export async function runHook(
  { context }: PodContext,
  hook: NonNullable<NonNullable<AnyContainer["lifecycle"]>["postStart"]>,
  container: AnyContainer,
  containerId: string,
  podIp: string,
  timeoutMs: number,
): Promise<{ readonly ok: boolean; readonly message: string }> {
  if (hook.sleep) {
    await sleep(context.clock, Math.min(Number(hook.sleep.seconds) * 1000, timeoutMs));
    return { ok: true, message: "" };
  }
  return runHandler(context.probeEffects, hook, { container, containerId, podIp }, timeoutMs);
}
